---
- name: Record the target version and SSH settings of each host
  ansible.builtin.set_fact:
    belay_version: "{{ k3s_version | default('') }}"
    belay_login: "{{ belay_settings | dict2items | selectattr('value') | items2dict }}"
  vars:
    belay_settings:
      ansible_host: "{{ ansible_host | default(inventory_hostname) }}"
      ansible_user: "{{ ansible_user | default('') }}"
      ansible_port: "{{ ansible_port | default('') }}"
      ansible_ssh_common_args: "{{ ansible_ssh_common_args | default('') }}"
      ansible_ssh_extra_args: "{{ ansible_ssh_extra_args | default('') }}"
      ansible_ssh_private_key_file: "{{ ansible_ssh_private_key_file | default(ansible_private_key_file) | default('') }}"

- name: Upgrade the cluster
  run_once: true # noqa: run-once[task]
  block:
    - name: Check that the play includes all nodes
      ansible.builtin.assert:
        that:
          - belay_servers | length > 0
          - belay_nodes | difference(ansible_play_hosts) | length == 0
        fail_msg: >-
          Belay upgrades the entire cluster, so it needs a `server` group and does not support --limit.
          To exclude a node: -e '{"belay_options": ["--without=NODE"]}'
        quiet: true

    - name: Check that all nodes have the same k3s_version
      ansible.builtin.assert:
        that:
          - belay_version != ''
          - belay_nodes | map('extract', hostvars, 'belay_version') | unique | length == 1
        fail_msg: Set the same k3s_version for all hosts in the inventory, such as v1.36.5+k3s1.
        quiet: true

    - name: Delegate to the machine that runs Belay
      ansible.builtin.import_tasks: upgrade.yml
      delegate_to: "{{ belay_machine }}"
      vars:
        # The variable wins over one in the inventory. The user's own SSH keys must reach the nodes.
        ansible_become: "{{ belay_is_alone and belay_login.ansible_user | default('') != 'root' }}"
