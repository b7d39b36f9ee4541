---
- name: Upgrade K3s with Belay
  hosts: "{{ server_group | default('server') }}:{{ agent_group | default('agent') }}"
  gather_facts: false
  any_errors_fatal: true
  # Other strategies ignore run_once.
  strategy: linear
  roles:
    - belay.k3s.belay
