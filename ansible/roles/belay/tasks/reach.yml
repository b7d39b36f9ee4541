---
# Only Ansible can fill in templates, group_vars and vaults. So Belay gets the logins as Ansible has resolved them.
- name: Create a directory for the SSH settings
  ansible.builtin.file:
    path: "{{ belay_folder }}"
    state: directory
    mode: "0700"
  changed_when: false

- name: Write the inventory and SSH configuration
  ansible.builtin.template:
    src: "{{ item }}.j2"
    dest: "{{ belay_folder }}/{{ item }}"
    mode: "0600"
  loop: [inventory.json, ssh_config]
  changed_when: false
