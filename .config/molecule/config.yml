---
# Settings shared by all scenarios; each molecule.yml has only its differences. The lab's playbooks create the nodes,
# and the inventory comes from scripts/with-environment.
prerun: false
dependency:
  name: galaxy
  enabled: false
driver:
  name: default
  options:
    managed: false
platforms: []
ansible:
  env:
    ANSIBLE_CONFIG: ${MOLECULE_PROJECT_DIRECTORY}/ansible.cfg
    # Molecule adds its own inventory, which may be empty.
    ANSIBLE_INVENTORY_ANY_UNPARSED_IS_FAILED: "false"
  executor:
    args:
      ansible_playbook:
        - --inventory=${BULKHEAD_INVENTORY_SHARED}
        - --inventory=${BULKHEAD_INVENTORY_OWN}
        - --inventory=${BULKHEAD_STATE}/inventory
  playbooks:
    create: ${MOLECULE_PROJECT_DIRECTORY}/lab/create.yml
    cleanup: ${MOLECULE_PROJECT_DIRECTORY}/lab/journals.yml
    destroy: ${MOLECULE_PROJECT_DIRECTORY}/lab/destroy.yml
scenario:
  # Only the cluster scenario does a dry run on fresh hosts, because it includes every role. scripts/molecule first
  # removes the leftovers of an interrupted run, if there are any.
  test_sequence: [create, prepare, converge, idempotence, verify, destroy]
  destroy_sequence: [destroy]  # without cleanup, which then runs only after a failure
verifier:
  name: testinfra
  directory: tests
  options:
    # Molecule would pass its own empty inventory. Without one, testinfra uses ANSIBLE_INVENTORY.
    ansible-inventory: ""
    # Lists the slowest tests in the scenario's log.
    durations: "60"
    # Logs each test's result at once. Otherwise a step shows nothing for half an hour.
    verbosity: "1"
    override-ini: console_output_style=classic  # Molecule would wrap the padding before each percentage
