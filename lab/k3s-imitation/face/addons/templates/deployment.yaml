apiVersion: apps/v1
kind: Deployment
metadata:
  name: traefik
  namespace: kube-system
  labels: {app.kubernetes.io/name: traefik, app.kubernetes.io/managed-by: Helm}
  annotations: {meta.helm.sh/release-name: traefik, meta.helm.sh/release-namespace: kube-system}
spec:
  strategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 0, maxSurge: 1}}
  selector: {matchLabels: {app.kubernetes.io/name: traefik, app.kubernetes.io/instance: traefik-kube-system}}
  template:
    metadata: {labels: {app.kubernetes.io/name: traefik, app.kubernetes.io/instance: traefik-kube-system}}
    spec:
      containers:
      - name: traefik
        image: {{ .Values.image.repository }}:{{ .Values.image.tag }}
        command: %{COMMAND}%
