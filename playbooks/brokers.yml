---
# All brokers in one batch, because a new cluster forms only if they start together. Changed settings restart one broker
# at a time (the role's handler), so the tier keeps serving.
- name: Brokers
  hosts: brokers
  roles:
    - role: pki
      tags: pki
    - role: rabbitmq
      tags: rabbitmq
  post_tasks:
    - name: Finish the play
      bulkhead_checkpoint: {end_of_play: true}
      tags: always
