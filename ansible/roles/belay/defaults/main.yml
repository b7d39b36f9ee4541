---
belay_program: belay
belay_package: ""
belay_options: []
belay_ssh_config: ~/.ssh/config
