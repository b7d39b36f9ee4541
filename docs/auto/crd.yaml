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
        description: Specifies when Belay, which runs on a server of this cluster, upgrades K3s.
        properties:
          spec:
            description: Which K3s release the cluster should run, and when Belay may upgrade it.
            properties:
              accept:
                description: Accepted risks, which do not block an upgrade, each as RULE=REASON@DATE.
                items:
                  type: string
                type: array
              approval:
                description: If true, Belay creates the plan and waits for `belay auto approve`.
                nullable: true
                type: boolean
              atOnce:
                description: "How many agents may be stopped at the same time, such as 3 or 25%. Default: 1."
                nullable: true
                x-kubernetes-int-or-string: true
              backupTo:
                description: A directory on the server in which a second copy of the backup is stored.
                nullable: true
                type: string
              backups:
                description: >-
                  Regular backups, taken at any time of day. Belay also prunes old backups. Can
                  be set without channel or version.
                nullable: true
                properties:
                  every:
                    description: "The interval between backups, from 1h to 31d. Default: 1d."
                    nullable: true
                    type: string
                  keepDaily:
                    description: "The number of days for which the last backup of each day is kept. Default: 7."
                    format: int32
                    nullable: true
                    type: integer
                  keepMonthly:
                    description: "The number of months for which the last backup of each month is kept. Default: 6."
                    format: int32
                    nullable: true
                    type: integer
                  keepWeekly:
                    description: "The number of weeks for which the last backup of each week is kept. Default: 4."
                    format: int32
                    nullable: true
                    type: integer
                type: object
              canary:
                description: "Agents to upgrade first: names, or label selectors such as site=office. Default: one per architecture and OS."
                items:
                  type: string
                type: array
              channel:
                description: >-
                  The channel to follow, such as stable or v1.36, or file to follow another
                  cluster. Set either this or version.
                nullable: true
                type: string
              drain:
                description: "Drains each node before K3s is stopped, with this timeout, such as 5m. Default: no drain."
                nullable: true
                type: string
              freeze:
                description: Days without upgrades, in the time zone of the maintenance window.
                items:
                  properties:
                    from:
                      description: The first day, such as 2026-12-20.
                      type: string
                    to:
                      description: The last day.
                      type: string
                    why:
                      description: The reason, shown in the status and in notifications.
                      nullable: true
                      type: string
                  required:
                  - from
                  - to
                  type: object
                type: array
              minimumAge:
                description: "How long to wait after this server first sees a release. Default: 7d for a channel, 0s for a version."
                nullable: true
                type: string
              publishAfter:
                description: "Publishes a release to other clusters when it has run here for this long, such as 3d. Default: never."
                nullable: true
                type: string
              reboot:
                description: >-
                  If true, Belay also reboots the nodes that require it, in a maintenance window
                  without an upgrade.
                nullable: true
                type: boolean
              rehearse:
                description: >-
                  If true, Belay rehearses the upgrade on a clone before the window, and upgrades
                  only if the rehearsal passes.
                nullable: true
                type: boolean
              restart:
                description: |-
                  What to restart, to verify that it starts on the new version: none, operators, or Deployments as NAMESPACE/NAME in
                  addition to the operators. By default, a minor upgrade only starts copies of the operators.
                items:
                  type: string
                type: array
              rollbackMode:
                description: |-
                  How a single server is rolled back: binary-only keeps the data, and restore-datastore discards the writes since the
                  restart. Default: binary-only where that is safe.
                nullable: true
                type: string
              soak:
                description: "How long all health checks must keep passing before a run commits. Default: 60s."
                nullable: true
                type: string
              update:
                description: If true, each node first runs its system update hook. Requires `reboot`.
                nullable: true
                type: boolean
              version:
                description: The release to run, such as v1.36.5+k3s1.
                nullable: true
                type: string
              window:
                description: "The maintenance window in which an upgrade may stop K3s. Default: any time."
                nullable: true
                properties:
                  days:
                    description: "The days on which the window opens, such as sat. Default: every day."
                    items:
                      type: string
                    nullable: true
                    type: array
                  endTime:
                    description: When the window closes. A time before startTime is on the next day.
                    type: string
                  startTime:
                    description: When the window opens, such as "02:00".
                    type: string
                  timeZone:
                    description: "A time zone name such as Europe/Berlin. Default: UTC."
                    nullable: true
                    type: string
                required:
                - endTime
                - startTime
                type: object
              without:
                description: Nodes to exclude from upgrades, such as one that is powered off at night.
                items:
                  type: string
                type: array
            type: object
          status:
            default:
              observedGeneration: -1
            description: The state of the policy, as last observed by Belay.
            nullable: true
            properties:
              code:
                description: The error code, while the policy is stalled.
                nullable: true
                type: string
              conditions:
                description: >-
                  Ready, also while Belay is waiting; Reconciling during a run; Stalled if a run
                  was rolled back or cannot start.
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
                description: The generation that Belay last read; -1 if it has not read the policy yet.
                format: int64
                type: integer
              release:
                description: The target release of the policy.
                nullable: true
                type: string
              run:
                description: The run, or the plan that is waiting for approval.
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
