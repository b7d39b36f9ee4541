---
- name: Install Belay on the only server
  ansible.builtin.import_tasks: install.yml
  when: belay_is_alone and belay_package != ''

- name: Get the Belay version
  ansible.builtin.command:
    argv: ["{{ belay_program }}", --version]
  register: belay_found
  check_mode: false
  changed_when: false
  failed_when: false

- name: Check that Belay is installed
  ansible.builtin.assert:
    that: belay_found.rc == 0 or (ansible_check_mode and belay_copied.changed)
    fail_msg: >-
      Belay is not installed on {{ belay_machine }}.
      Next: {{ 'add -e belay_package=FILE.deb' if belay_is_alone else 'install its package on this control machine' }}
    quiet: true

- name: Run Belay
  when: belay_found.rc == 0
  check_mode: false
  vars:
    # A plan names the files in this folder, so they stay for `belay resume` and `belay rollback`.
    belay_folder: "{{ belay_scratch.path | default(('~/.local/state/belay/ansible/' ~ belay_server.ansible_host) | expanduser) }}"
    belay_server: "{{ hostvars[belay_servers[0]].belay_login }}"
    belay_over_ssh:
      - --node={{ belay_server.ansible_host }}
      - --ssh-config={{ belay_folder }}/ssh_config
      - --inventory={{ belay_folder }}/inventory.json
    belay_said: "{{ belay_run.stdout | from_json if (belay_run.stdout | default('')) is match('[{]') else {} }}"
  block:
    - name: Create a temporary directory for the dry run
      ansible.builtin.tempfile:
        path: /var/tmp
        state: directory
      register: belay_scratch
      when: ansible_check_mode
      changed_when: false

    - name: Configure SSH access to the nodes
      ansible.builtin.import_tasks: reach.yml
      when: not belay_is_alone

    - name: Upgrade K3s; `belay watch` shows the steps
      ansible.builtin.command:
        argv: >-
          {{ [belay_program, 'upgrade', '--yes', '--output=json', '--to=' ~ belay_version] + belay_options
             + ([] if belay_is_alone else belay_over_ssh)
             + (['--dry-run', '--state=' ~ belay_folder] if ansible_check_mode else []) }}
        expand_argument_vars: false
      register: belay_run
      changed_when: belay_run.rc | default(1) in [0, 3, 4] and 'nothing-to-do' not in belay_said
      failed_when: false

    - name: Show why the upgrade failed
      ansible.builtin.fail:
        msg: "{{ lookup('ansible.builtin.template', 'failure.j2').splitlines() | select }}"
      when: belay_run.rc | default(1) != 0

    - name: Show the result
      ansible.builtin.debug:
        msg: "{{ belay_said.verdict | default(belay_said['nothing-to-do']) | default('Belay would upgrade to ' ~ belay_version) }}"
  always:
    - name: Remove the temporary directory of the dry run
      ansible.builtin.file:
        path: "{{ belay_scratch.path }}"
        state: absent
      when: belay_scratch.path is defined
      changed_when: false
