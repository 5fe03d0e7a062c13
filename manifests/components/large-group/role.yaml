apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kubesup-large-group
rules:
  # The admission policy of the rollout component limits the fields that a Pod can write.
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [get, create, patch]
    resourceNames:
      - kubesup.peers.default.rollout.00
      - kubesup.peers.default.rollout.01
      - kubesup.peers.default.rollout.02
      - kubesup.peers.default.rollout.03
      - kubesup.peers.default.rollout.04
      - kubesup.peers.default.rollout.05
      - kubesup.peers.default.rollout.06
      - kubesup.peers.default.rollout.07
      - kubesup.peers.default.rollout.08
      - kubesup.peers.default.rollout.09
      - kubesup.peers.default.rollout.10
      - kubesup.peers.default.rollout.11
      - kubesup.peers.default.rollout.12
      - kubesup.peers.default.rollout.13
      - kubesup.peers.default.rollout.14
      - kubesup.peers.default.rollout.15
      - kubesup.peers.default.rollout.16
      - kubesup.peers.default.rollout.17
      - kubesup.peers.default.rollout.18
      - kubesup.peers.default.rollout.19
      - kubesup.peers.default.rollout.20
      - kubesup.peers.default.rollout.21
      - kubesup.peers.default.rollout.22
      - kubesup.peers.default.rollout.23
      - kubesup.peers.default.rollout.24
      - kubesup.peers.default.rollout.25
      - kubesup.peers.default.rollout.26
      - kubesup.peers.default.rollout.27
      - kubesup.peers.default.rollout.28
      - kubesup.peers.default.rollout.29
      - kubesup.peers.default.rollout.30
      - kubesup.peers.default.rollout.31
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kubesup-large-group
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: kubesup-large-group
subjects:
  - kind: ServiceAccount
    name: kubesup
