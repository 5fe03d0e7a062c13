# shellcheck shell=bash disable=SC2154 # readme.sh defines the variables.
# Runs nginx without kubesup, as the control for a project in the same namespace. Sourced by readme.sh.

# Deploys the configuration in the input, with a Secret as a volume. Writes the manifest to plain.yaml.
deploy_plain() { # SECRET MOUNT_PATH PORT
  k create configmap plain --from-file=default.conf=/dev/stdin >/dev/null
  cat >plain.yaml <<MANIFEST
apiVersion: apps/v1
kind: Deployment
metadata: {name: plain}
spec:
  selector:
    matchLabels: {app: plain}
  template:
    metadata:
      labels: {app: plain}
    spec:
      containers:
        - name: main
          image: nginx
          readinessProbe: {tcpSocket: {port: $3}, periodSeconds: 2, timeoutSeconds: 5}
          volumeMounts:
            - {name: config, mountPath: /etc/nginx/conf.d}
            - {name: secret, mountPath: $2}
      volumes:
        - {name: config, configMap: {name: plain}}
        - {name: secret, secret: {secretName: $1}}
MANIFEST
  expect 0 "kubectl apply -f plain.yaml && kubectl rollout status deployment/plain"
}
plain_address() { each_pod '{.status.podIP}' --selector=app=plain; }

# Serves the certificate of the guide from the path that the guide uses.
deploy_plain_with_certificate() {
  block "$certificate" nginx 1 | deploy_plain web-tls /kubesup/svc/web/files 443
  serves_tls "$(plain_address)" Hello || fail "the plain Pod lacks the certificate"
}
