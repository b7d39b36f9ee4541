apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: k3s-cloud-controller-manager
rules:
- apiGroups: [""]
  resources: [nodes, nodes/status, services, services/status]
  verbs: [get, list, watch, patch, update]
- apiGroups: [""]
  resources: [events]
  verbs: [create, patch, update]
