# The minimal Kubernetes API permissions that `belay check` needs. A test compares them with the code
# (edge/cluster/tests/api/rights.rs). Replace NODE with the name of the node to check; see README.md for details:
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
  # The namespace's UID identifies the cluster's data.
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
  # Overrides for the charts packaged with K3s. Belay stores their names, but no values.
  - apiGroups: ["helm.cattle.io"]
    resources: ["helmchartconfigs"]
    verbs: ["list"]
  # To check whether a chart pins its version. Belay stores no values.
  - apiGroups: ["helm.cattle.io"]
    resources: ["helmcharts"]
    verbs: ["list"]
  # To find chart installation Jobs that have not completed.
  - apiGroups: ["batch"]
    resources: ["jobs"]
    verbs: ["list"]
  # To check whether the CRDs for system-upgrade-controller Plans, HelmChartConfigs and the Gateway API exist.
  - apiGroups: ["apiextensions.k8s.io"]
    resources: ["customresourcedefinitions"]
    resourceNames:
      ["plans.upgrade.cattle.io", "helmchartconfigs.helm.cattle.io", "gateways.gateway.networking.k8s.io"]
    verbs: ["get"]
  - apiGroups: ["upgrade.cattle.io"]
    resources: ["plans"]
    verbs: ["list"]
  # To find APIServices, Flux objects and Argo CD Applications that report a failure. Belay stores only their names and errors.
  - apiGroups: ["apiregistration.k8s.io"]
    resources: ["apiservices"]
    verbs: ["list"]
  - apiGroups: ["kustomize.toolkit.fluxcd.io"]
    resources: ["kustomizations"]
    verbs: ["list"]
  - apiGroups: ["helm.toolkit.fluxcd.io"]
    resources: ["helmreleases"]
    verbs: ["list"]
  - apiGroups: ["source.toolkit.fluxcd.io"]
    resources: ["gitrepositories", "ocirepositories", "helmrepositories", "buckets"]
    verbs: ["list"]
  - apiGroups: ["argoproj.io"]
    resources: ["applications"]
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
# Access to two named objects only, not to all Services or Secrets.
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
  # To check whether the cluster stores a hash of the node's password. Belay only checks that it exists, and does not read the hash.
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
