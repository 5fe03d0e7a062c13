# Restricts how a Pod can change a rollout state, which is a ConfigMap named kubesup.SERVICE.GROUP.rollout.
# Applies to the token of each Pod in the ConfigMap's namespace. Other clients, such as Argo CD and Flux, and other
# ConfigMaps are not restricted.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: kubesup-rollout
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [configmaps]
  matchConditions:
    - name: rollout-state
      expression: "request.name.startsWith('kubesup.') && request.name.endsWith('.rollout')"
    # Flux can impersonate a service account of the namespace, but such a request names no Pod.
    - name: from-pod-in-namespace
      expression: >-
        request.userInfo.username.startsWith('system:serviceaccount:' + request.namespace + ':') &&
        request.userInfo.?extra[?'authentication.kubernetes.io/pod-name'].hasValue()
  variables:
    - name: writable
      expression: "['kubesup.dev/rollout-state', 'kubesup.dev/rollout-phase']"
    - name: annotations
      expression: "object.metadata.?annotations.orValue({})"
    - name: oldAnnotations
      expression: "oldObject.metadata.?annotations.orValue({})"
  validations:
    - expression: >-
        variables.annotations.all(key, key in variables.writable ||
        key in variables.oldAnnotations && variables.annotations[key] == variables.oldAnnotations[key]) &&
        variables.oldAnnotations.all(key, key in variables.writable || key in variables.annotations)
      message: kubesup can change only the annotations kubesup.dev/rollout-state and kubesup.dev/rollout-phase
      reason: Forbidden
    - expression: >-
        ['labels', 'finalizers', 'ownerReferences'].all(key, object.metadata[?key] == oldObject.metadata[?key])
      message: kubesup cannot change the labels, finalizers or owners of the rollout state
      reason: Forbidden
    - expression: "object.?data == oldObject.?data && object.?immutable == oldObject.?immutable"
      message: kubesup cannot change the data or immutable field of the rollout state
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: kubesup-rollout
spec:
  policyName: kubesup-rollout
  validationActions: [Deny]
