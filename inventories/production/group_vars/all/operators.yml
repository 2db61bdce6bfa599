---
# Accounts of the operators. Move those who leave to base_former_operators.
base_operators:
  - name: ada
    keys:
      - ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIExampleExampleExampleExampleExampleExampleE ada@example.org
base_former_operators: []
