# Apply this after belay-check.yaml if the account checks a cluster through the API alone. With access to a node, Belay
# reads these objects from the datastore. See docs/manual/rbac.md.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: belay-check-api
rules:
  # To find webhooks without endpoints.
  - apiGroups: [""]
    resources: ["services"]
    verbs: ["list"]
  - apiGroups: ["discovery.k8s.io"]
    resources: ["endpointslices"]
    verbs: ["list"]
  - apiGroups: ["apiextensions.k8s.io"]
    resources: ["customresourcedefinitions"]
    verbs: ["list"]
  # To find selectors for node labels that a release removes.
  - apiGroups: ["batch"]
    resources: ["cronjobs"]
    verbs: ["list"]
  # To find webhooks, and objects that a client has written in an API version that ends.
  - apiGroups:
      - admissionregistration.k8s.io
      - certificates.k8s.io
      - coordination.k8s.io
      - flowcontrol.apiserver.k8s.io
      - networking.k8s.io
      - resource.k8s.io
      - storage.k8s.io
      - storagemigration.k8s.io
    resources: ["*"]
    verbs: ["list"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: belay-check-api
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: belay-check-api
subjects:
  - kind: ServiceAccount
    name: belay-check
    namespace: belay
