---
# Ansible skips a play without hosts, and ends with exit code 0.
- name: Validate the inventory
  hosts: localhost
  gather_facts: false
  tasks:
    - name: Check that the inventory has servers
      ansible.builtin.assert:
        that: groups[server_group | default('server')] | default([]) | length > 0
        fail_msg: >-
          The inventory has no host in a group `{{ server_group | default('server') }}`.
          Specify your groups: -e server_group=master -e agent_group=node
        quiet: true

- name: Upgrade K3s with Belay
  hosts: "{{ server_group | default('server') }}:{{ agent_group | default('agent') }}"
  gather_facts: false
  any_errors_fatal: true
  # Other strategies ignore run_once.
  strategy: linear
  roles:
    - belay.k3s.belay
