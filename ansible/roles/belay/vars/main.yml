---
belay_servers: "{{ groups[server_group | default('server')] | default([]) }}"
belay_nodes: "{{ (belay_servers + groups[agent_group | default('agent')] | default([])) | unique }}"
belay_is_alone: "{{ belay_nodes | length == 1 }}"
belay_machine: "{{ belay_servers[0] if belay_is_alone else 'localhost' }}"
