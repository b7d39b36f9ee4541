# Written by `belay auto crd`.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: upgradepolicies.upgrade.belay
spec:
  group: upgrade.belay
  names:
    kind: UpgradePolicy
    plural: upgradepolicies
    singular: upgradepolicy
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.conditions[0].reason
      name: State
      type: string
    - jsonPath: .status.release
      name: Release
      type: string
    - jsonPath: .status.conditions[0].message
      name: Message
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Tells Belay, which runs on a server of this cluster, when to upgrade K3s.
        properties:
          spec:
            description: Which release of K3s the cluster should run, and when Belay may upgrade it.
            properties:
              accept:
                description: Risks that do not block an upgrade, each as RULE=REASON@DATE.
                items:
                  type: string
                type: array
              approval:
                description: If true, Belay writes the plan and waits for `belay auto approve`.
                nullable: true
                type: boolean
              atOnce:
                description: "How many agents may be stopped at the same time, such as 3 or 25%. Default: 1."
                nullable: true
                x-kubernetes-int-or-string: true
              backupTo:
                description: A directory of the server that gets a second copy of the backup.
                nullable: true
                type: string
              backups:
                description: >-
                  Regular backups, at any time of day. With this key, Belay also removes old
                  ones. A policy may have it without a release.
                nullable: true
                properties:
                  every:
                    description: "How often, from 1h to 31d. Default: 1d."
                    nullable: true
                    type: string
                  keepDaily:
                    description: "For how many days the last backup of each stays. Default: 7."
                    format: int32
                    nullable: true
                    type: integer
                  keepMonthly:
                    description: "The same for months. Default: 6."
                    format: int32
                    nullable: true
                    type: integer
                  keepWeekly:
                    description: "The same for weeks. Default: 4."
                    format: int32
                    nullable: true
                    type: integer
                type: object
              canary:
                description: "The agents that go first: names, or label selectors such as site=office. Default: one of each processor and system."
                items:
                  type: string
                type: array
              channel:
                description: >-
                  The channel to follow, such as stable or v1.36, or file for what another
                  cluster publishes. Name either this or version.
                nullable: true
                type: string
              drain:
                description: "Drains each node before it is stopped, for at most this long, such as 5m. Default: no drain."
                nullable: true
                type: string
              freeze:
                description: Days without upgrades, in the time zone of the window.
                items:
                  properties:
                    from:
                      description: The first day, such as 2026-12-20.
                      type: string
                    to:
                      description: The last day.
                      type: string
                    why:
                      description: The reason, for messages.
                      nullable: true
                      type: string
                  required:
                  - from
                  - to
                  type: object
                type: array
              minimumAge:
                description: "How long a release waits after the server first saw it. Default: 7d for a channel, 0s for a version."
                nullable: true
                type: string
              publishAfter:
                description: "Publishes a release to other clusters when it has run here for this long, such as 3d. Default: never."
                nullable: true
                type: string
              reboot:
                description: >-
                  If true, Belay also reboots the nodes that ask for it, in a window without an
                  upgrade.
                nullable: true
                type: boolean
              rehearse:
                description: >-
                  If true, Belay tries the upgrade on a clone before the window, and does not
                  upgrade if that fails.
                nullable: true
                type: boolean
              soak:
                description: "How long all gates must keep saying yes before a run commits. Default: 60s."
                nullable: true
                type: string
              update:
                description: >-
                  If true, each node first updates its system with its hook for that. It needs
                  `reboot`.
                nullable: true
                type: boolean
              version:
                description: The release to run, such as v1.36.5+k3s1.
                nullable: true
                type: string
              window:
                description: "When an upgrade may stop K3s. Default: at any time."
                nullable: true
                properties:
                  days:
                    description: "The days on which the window opens, such as sat. Default: every day."
                    items:
                      type: string
                    nullable: true
                    type: array
                  endTime:
                    description: When it closes. A time before startTime is on the next day.
                    type: string
                  startTime:
                    description: When it opens, such as "02:00".
                    type: string
                  timeZone:
                    description: "A name such as Europe/Berlin. Default: UTC."
                    nullable: true
                    type: string
                required:
                - endTime
                - startTime
                type: object
              without:
                description: Nodes that keep their version, such as one that is switched off at night.
                items:
                  type: string
                type: array
            type: object
          status:
            default:
              observedGeneration: -1
            description: What Belay has made of the policy.
            nullable: true
            properties:
              conditions:
                description: >-
                  Ready, also while Belay waits; Reconciling in a run; Stalled if a run went back
                  or cannot begin.
                items:
                  properties:
                    lastTransitionTime:
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      format: int64
                      type: integer
                    reason:
                      type: string
                    status:
                      type: string
                    type:
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - observedGeneration
                  - reason
                  - status
                  - type
                  type: object
                type: array
              nextStart:
                description: When the upgrade starts if nothing changes.
                nullable: true
                type: string
              observedGeneration:
                description: The generation that Belay has read last; -1 if it has read none.
                format: int64
                type: integer
              release:
                description: The release that the policy wants.
                nullable: true
                type: string
              run:
                description: The run, or the plan that waits for its approval.
                nullable: true
                type: string
            required:
            - observedGeneration
            type: object
        required:
        - spec
        title: UpgradePolicy
        type: object
        x-kubernetes-validations:
        - message: Belay reads only the policy with the name default
          rule: self.metadata.name == 'default'
    served: true
    storage: true
    subresources:
      status: {}
