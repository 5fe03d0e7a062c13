# Restricts how a Pod can change a rollout state, which is a ConfigMap named kubesup.SERVICE.GROUP.rollout, and how it
# can create and change the reports of a large group, which are ConfigMaps named kubesup.SERVICE.GROUP.rollout.NN.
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
        operations: [CREATE, UPDATE]
        resources: [configmaps]
  matchConditions:
    - name: rollout-state-or-reports
      expression: >-
        request.?name.orValue('').startsWith('kubesup.') &&
        (request.name.endsWith('.rollout') ? request.operation == 'UPDATE' :
        request.name.matches('[.]rollout[.][0-9]{2}$'))
    # Flux can impersonate a service account of the namespace, but such a request names no Pod.
    - name: from-pod-in-namespace
      expression: >-
        request.userInfo.username.startsWith('system:serviceaccount:' + request.namespace + ':') &&
        request.userInfo.?extra[?'authentication.kubernetes.io/pod-name'].hasValue()
  variables:
    - name: isState
      expression: "request.name.endsWith('.rollout')"
    - name: writable
      expression: >-
        variables.isState ? ['kubesup.dev/rollout-state', 'kubesup.dev/rollout-phase', 'kubesup.dev/rollout-waves'] : []
    - name: annotations
      expression: "object.metadata.?annotations.orValue({})"
    - name: oldAnnotations
      expression: "oldObject == null ? {} : oldObject.metadata.?annotations.orValue({})"
  validations:
    - expression: >-
        variables.annotations.all(key, key in variables.writable ||
        key in variables.oldAnnotations && variables.annotations[key] == variables.oldAnnotations[key]) &&
        variables.oldAnnotations.all(key, key in variables.writable || key in variables.annotations)
      message: >-
        kubesup can change only the annotations kubesup.dev/rollout-state, kubesup.dev/rollout-phase and
        kubesup.dev/rollout-waves of the rollout state
      reason: Forbidden
    - expression: >-
        !variables.isState ||
        ['labels', 'finalizers', 'ownerReferences'].all(key, object.metadata[?key] == oldObject.metadata[?key])
      message: kubesup cannot change the labels, finalizers or owners of the rollout state
      reason: Forbidden
    - expression: "!variables.isState || object.?data == oldObject.?data && object.?immutable == oldObject.?immutable"
      message: kubesup cannot change the data or immutable field of the rollout state
      reason: Forbidden
    - expression: >-
        variables.isState || ['labels', 'finalizers'].all(key,
        oldObject == null ? !object.metadata[?key].hasValue() : object.metadata[?key] == oldObject.metadata[?key])
      message: kubesup cannot change the labels or finalizers of the rollout reports
      reason: Forbidden
    - expression: >-
        variables.isState || ['binaryData', 'immutable'].all(key,
        oldObject == null ? !object[?key].hasValue() : object[?key] == oldObject[?key])
      message: kubesup cannot change the binaryData or immutable field of the rollout reports
      reason: Forbidden
    # Reports can outlive a deleted state for a moment, and then also get the new state as an owner.
    - expression: >-
        variables.isState ||
        oldObject != null && object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences ||
        has(object.metadata.ownerReferences) && object.metadata.ownerReferences.all(owner,
        owner.apiVersion == 'v1' && owner.kind == 'ConfigMap' &&
        owner.name == request.name.substring(0, size(request.name) - 3) && !owner.?blockOwnerDeletion.orValue(false))
      message: the rollout state must be the only owner of the rollout reports
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: kubesup-rollout
spec:
  policyName: kubesup-rollout
  validationActions: [Deny]
