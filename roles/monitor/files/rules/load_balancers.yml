---
# Public addresses, virtual IPs (VIPs) and HAProxy.
groups:
  - name: bulkhead-load-balancers
    rules:
      - alert: EndpointFailing
        expr: |
          max by (environment, application, name) (bulkhead_endpoint_up) == 0
          unless on (environment, application) min_over_time(application:deployed[1m]) == 0
        for: 1m
        labels: {severity: critical, code: endpoint_failing}
        annotations:
          summary: >-
            {{ with $labels.application }}{{ . }}: {{ end }}The public address {{ $labels.name }} does not serve
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            No monitor gets a good response to the health check through a public address. `status` makes the same
            request from your machine, and shows the error. If that succeeds, check the route from the monitors.
          covers: vip_unreachable cloud_no_healthy_target
          runbook_url: docs/alerts.md#endpointfailing

      - alert: HostEndpointFailing
        expr: |
          label_replace(max by (environment, name) (bulkhead_host_endpoint_up), "host", "$1", "name", "(.+)") == 0
          unless on (environment) max by (environment) (bulkhead_host_endpoint_up) == 0
        for: 1m
        labels: {severity: warning, code: host_endpoint_failing, operations: suppress}
        annotations:
          summary: "{{ $labels.host }} does not serve on its public address"
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            A load balancer does not serve on its own public address, but others do. `status` shows the error.
          runbook_url: docs/alerts.md#hostendpointfailing

      - alert: DeadHostInDNS
        expr: |
          label_replace(min by (environment, name) (bulkhead_dead_host_in_dns), "host", "$1", "name", "(.+)") == 1
          unless on (environment) max by (environment) (bulkhead_host_endpoint_up) == 0
        for: 2m
        labels: {severity: critical, code: dead_host_in_dns}
        annotations:
          summary: "{{ $labels.host }} does not serve, and DNS still sends clients to it"
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            A load balancer is down, and its share of new connections fails. Remove its DNS records until it is back.
            The cluster can do that by itself: see docs/network.md#dns-failover.
          runbook_url: docs/alerts.md#deadhostindns

      - alert: DNSFailoverFailing
        expr: bulkhead_dns_failover_failing == 1
        for: 10m
        labels: {severity: warning, code: dns_failover_failing}
        annotations:
          summary: DNS failover does not work on {{ $labels.host }}
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            A dead host might stay in DNS. `status` shows the error, often an expired token. See docs/network.md.
          runbook_url: docs/alerts.md#dnsfailoverfailing

      - alert: LoadBalancerDrained
        expr: bulkhead_load_balancer_drained == 1
        for: 4h
        labels: {severity: warning, code: load_balancer_drained, operations: suppress}
        annotations:
          summary: The health URL of {{ $labels.host }} still fails on purpose
          command: bulkhead --environment {{ $labels.environment }} lb.undrain {{ $labels.host }}
          description: A load balancer is drained. Undrain it, or silence the alert if the work goes on.
          runbook_url: docs/alerts.md#loadbalancerdrained

      # A load balancer without metrics may still have it. The others then see that by ARP.
      - alert: VIPUnassigned
        expr: |
          sum by (environment, name) (bulkhead_vip_assigned) == 0
          unless on (environment, name) (
            bulkhead_virtual_address_owners > 0
            and on (environment) (up{job="haproxy"} unless on (environment, host) bulkhead_vip_assigned)
          )
        for: 1m
        labels: {severity: critical, code: vip_unassigned}
        annotations:
          summary: No load balancer has the VIP {{ $labels.name }}
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            No load balancer has a VIP. Start keepalived and HAProxy on one of them. Without the internal VIP, the
            application has no database.
          runbook_url: docs/alerts.md#vipunassigned

      - alert: VIPSplitBrain
        expr: sum by (environment, name) (bulkhead_vip_assigned) > 1
        for: 1m
        labels: {severity: critical, code: vip_split_brain}
        annotations:
          summary: Several load balancers have the VIP {{ $labels.name }}
          command: bulkhead --environment {{ $labels.environment }} lb.invariants
          description: >-
            Several load balancers have the same VIP. They do not receive each other's VRRP packets: check the network
            and the firewall between them.
          runbook_url: docs/alerts.md#vipsplitbrain

      - alert: VIPMisrouted
        expr: bulkhead_cloud_address_misplaced == 1
        for: 2m
        labels: {severity: critical, code: vip_cloud_misrouted}
        annotations:
          summary: The cloud does not route the VIP {{ $labels.name }} to {{ $labels.host }}
          command: >-
            bulkhead --environment {{ $labels.environment }} logs {{ $labels.host }} --unit bulkhead-cloud-addresses
          description: >-
            The cloud sends a VIP's packets to another host than its owner. The log has the error of the cloud's API,
            often a missing permission.
          runbook_url: docs/alerts.md#vipmisrouted

      - alert: VIPFailedOver
        expr: bulkhead_vip_preferred == 1 and bulkhead_vip_assigned == 0
        for: 4h
        labels: {severity: warning, code: vip_failed_over, operations: suppress}
        annotations:
          summary: The VIP {{ $labels.name }} is not on {{ $labels.host }}
          command: bulkhead --environment {{ $labels.environment }} lb.failback
          description: A VIP is not on its preferred load balancer. VIPs do not move back by themselves.
          runbook_url: docs/alerts.md#vipfailedover

      - alert: VIPBlocked
        expr: bulkhead_vip_blocked == 1
        for: 5m
        labels: {severity: warning, code: vip_blocked, operations: suppress}
        annotations:
          summary: "{{ $labels.host }} cannot take the VIP {{ $labels.name }}"
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            An interrupted operation or a network partition keeps a VIP off a load balancer, so the VIP cannot fail over
            to it.
          covers: vip_released
          runbook_url: docs/alerts.md#vipblocked

      - alert: HAProxyUnresponsive
        expr: up{job="haproxy"} == 0 and on (environment, host) bulkhead_unit_active{unit="haproxy.service"} == 1
        for: 1m
        labels: {severity: warning, code: haproxy_unresponsive, operations: suppress}
        annotations:
          summary: HAProxy on {{ $labels.host }} does not respond
          command: bulkhead --environment {{ $labels.environment }} logs {{ $labels.host }} --unit haproxy
          description: >-
            HAProxy runs, but the monitors cannot scrape it. If its log shows 401, the monitors have an old password:
            converge. Otherwise restart it.
          runbook_url: docs/alerts.md#haproxyunresponsive

      - alert: PublicCertificateExpiring
        expr: min by (environment, file) (bulkhead_load_balancer_certificate_days{file!~".*/node.crt"}) < 14
        for: 5m
        labels: {severity: warning, code: certificate_expiring}
        annotations:
          summary: "{{ $labels.file }} is valid for {{ $value }} more days"
          command: bulkhead --environment {{ $labels.environment }} converge load_balancers
          description: >-
            A certificate in `haproxy_certificates` expires within 14 days, or has expired. Replace it in the inventory,
            then converge.
          runbook_url: docs/alerts.md#publiccertificateexpiring

      - alert: AcmeCertificateMissing
        expr: bulkhead_acme_expiry_timestamp_seconds == 0
        for: 30m
        labels: {severity: warning, code: acme_certificate_missing}
        annotations:
          summary: "{{ $labels.name }} has no trusted certificate on {{ $labels.host }}"
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            A load balancer has not obtained a certificate for a name, so browsers show a warning. `status` shows the
            cause, such as DNS that points elsewhere. See docs/certificates.md.
          runbook_url: docs/alerts.md#acmecertificatemissing

      - alert: AcmeRenewalFailing
        expr: >-
          bulkhead_acme_expiry_timestamp_seconds - time() > 0 and (
            0 < bulkhead_acme_failure_timestamp_seconds < time() - 86400
            or bulkhead_acme_expiry_timestamp_seconds - time()
              < (bulkhead_acme_expiry_timestamp_seconds - bulkhead_acme_start_timestamp_seconds) / 4
          )
        for: 30m
        labels: {severity: warning, code: acme_renewal_failing}
        annotations:
          summary: >-
            The certificate for {{ $labels.name }} on {{ $labels.host }} expires in {{ $value | humanizeDuration }}
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            Renewal checks have failed for a day, or the certificate is in the last quarter of its lifetime. `status`
            shows the cause. See docs/certificates.md.
          runbook_url: docs/alerts.md#acmerenewalfailing

      - alert: AcmeCertificateExpired
        expr: 0 < bulkhead_acme_expiry_timestamp_seconds <= time()
        labels: {severity: critical, code: acme_certificate_expired}
        annotations:
          summary: The certificate for {{ $labels.name }} on {{ $labels.host }} has expired
          command: bulkhead --environment {{ $labels.environment }} status
          description: >-
            Browsers refuse to connect. Fix the cause that `status` shows, then run `bulkhead converge load_balancers`.
          runbook_url: docs/alerts.md#acmecertificateexpired
