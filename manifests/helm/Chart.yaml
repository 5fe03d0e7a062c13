apiVersion: v2
name: kubesup
description: Runs a workload under the kubesup process supervisor, with the required RBAC rules, ConfigMaps and Service.
type: application
version: 0.2.0
appVersion: 0.2.0
# ValidatingAdmissionPolicy v1 requires Kubernetes 1.30.
kubeVersion: ">= 1.30.0-0"
