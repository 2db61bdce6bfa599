---
all:
  hosts:
    host1: {public_address_ipv6: "2001:db8::11"}
    host2: {public_address_ipv6: "2001:db8::12"}
    host3: {public_address_ipv6: "2001:db8::13"}
