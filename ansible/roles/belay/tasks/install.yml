---
- name: Copy the Belay package
  ansible.builtin.copy:
    # Ansible would look for a relative path in the collection.
    src: "{{ [lookup('ansible.builtin.env', 'PWD'), belay_package | expanduser] | path_join }}"
    dest: /var/cache/belay.deb
    mode: "0644"
  register: belay_copied

- name: Check whether that version is installed
  ansible.builtin.shell: test "$(dpkg-query -W -f '${db:Status-Status} ${Version}' belay)" = "installed $(dpkg-deb -f /var/cache/belay.deb Version)"
  register: belay_installed
  check_mode: false
  changed_when: false
  failed_when: false

- name: Install the Belay package
  ansible.builtin.command: dpkg --install /var/cache/belay.deb
  when: belay_copied.changed or belay_installed.rc != 0
  changed_when: true
