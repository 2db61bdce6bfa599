---
# `bulkhead secrets --rotate` changes it in the vault, together with the passwords. Each service then has new users
# alongside the old ones, so that both passwords are valid until every host has the new one. `bulkhead converge` removes
# the old users at the end.
login_suffix: ""

# Passwords that a rotation has replaced and that are still needed, also in the vault (docs/team.md#rotate-passwords).
previous_passwords: {}

# For playbooks/old_logins.yml.
application_logins: "{{ query('per_application', '__application_login') }}"
__application_login: {suffix: "{{ application_suffix }}", login: "{{ release_environment.DATABASE_USER }}"}
