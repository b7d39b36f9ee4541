# What `belay check` reads of the Kubernetes API, and nothing else. A test holds it against the code
# (edge/cluster/tests/api/rights.rs). NODE stands for the name of the node that is checked; README.md says how to use it:
#
#   sed 's/NODE/n1/' belay-check.yaml | kubectl apply -f -
apiVersion: v1
kind: Namespace
metadata:
  name: belay
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: belay-check
  namespace: belay
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: belay-check
rules:
  - nonResourceURLs: ["/version", "/readyz", "/metrics"]
    verbs: ["get"]
  - apiGroups: [""]
    resources: ["nodes", "pods", "persistentvolumes"]
    verbs: ["list"]
  # Its UID is the identity of the cluster's data.
  - apiGroups: [""]
    resources: ["namespaces"]
    resourceNames: ["kube-system"]
    verbs: ["get"]
  - apiGroups: ["apps"]
    resources: ["deployments", "statefulsets", "daemonsets"]
    verbs: ["list"]
  - apiGroups: ["policy"]
    resources: ["poddisruptionbudgets"]
    verbs: ["list"]
  - apiGroups: ["coordination.k8s.io"]
    resources: ["leases"]
    verbs: ["list"]
  - apiGroups: ["storage.k8s.io"]
    resources: ["storageclasses"]
    verbs: ["list"]
  # Values for K3s' own charts: names are kept, no value is.
  - apiGroups: ["helm.cattle.io"]
    resources: ["helmchartconfigs"]
    verbs: ["list"]
  # Whether a chart names its version. No value is kept.
  - apiGroups: ["helm.cattle.io"]
    resources: ["helmcharts"]
    verbs: ["list"]
  # Those that install charts, and have not done so.
  - apiGroups: ["batch"]
    resources: ["jobs"]
    verbs: ["list"]
  # Plans of the system-upgrade-controller, values for charts, and the Gateway API, where they are defined.
  - apiGroups: ["apiextensions.k8s.io"]
    resources: ["customresourcedefinitions"]
    resourceNames:
      ["plans.upgrade.cattle.io", "helmchartconfigs.helm.cattle.io", "gateways.gateway.networking.k8s.io"]
    verbs: ["get"]
  - apiGroups: ["upgrade.cattle.io"]
    resources: ["plans"]
    verbs: ["list"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: belay-check
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: belay-check
subjects:
  - kind: ServiceAccount
    name: belay-check
    namespace: belay
---
# Two single objects: not every service, and above all not every secret.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: belay-check
  namespace: kube-system
rules:
  - apiGroups: [""]
    resources: ["services"]
    resourceNames: ["kube-dns"]
    verbs: ["get"]
  # Whether the cluster keeps a hash of the node's password. Only that it is there is asked for; the hash is not read.
  - apiGroups: [""]
    resources: ["secrets"]
    resourceNames: ["NODE.node-password.k3s"]
    verbs: ["get"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: belay-check
  namespace: kube-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: belay-check
subjects:
  - kind: ServiceAccount
    name: belay-check
    namespace: belay
