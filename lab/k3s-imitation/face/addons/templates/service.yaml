apiVersion: v1
kind: Service
metadata:
  name: traefik
  namespace: kube-system
  labels: {app.kubernetes.io/name: traefik, app.kubernetes.io/managed-by: Helm}
  annotations: {meta.helm.sh/release-name: traefik, meta.helm.sh/release-namespace: kube-system}
spec:
  type: LoadBalancer
  selector: {app.kubernetes.io/name: traefik, app.kubernetes.io/instance: traefik-kube-system}
  ports: [{name: web, port: 80, protocol: TCP}]
  {{- with .Values.%{SERVICE}%.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  {{- with .Values.%{SERVICE}%.sessionAffinity }}
  sessionAffinity: {{ . }}
  {{- end }}
