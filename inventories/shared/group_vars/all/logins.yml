---
# `bulkhead secrets --rotate` changes it in the vault, together with the passwords. Each service then has new users
# beside the old ones, so that both passwords are valid until every host has the new one. The end of `bulkhead converge`
# removes the old users.
login_suffix: ""

# Passwords that a rotation has replaced and that are still needed, also in the vault (docs/passwords.md).
previous_passwords: {}
