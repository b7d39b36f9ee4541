---
namespace: belay
name: k3s
version: 0.2.0
readme: README.md
authors: [The Belay authors]
description: Upgrades K3s with Belay, which runs health checks and rolls back automatically
license: [Apache-2.0]
tags: [infrastructure]
