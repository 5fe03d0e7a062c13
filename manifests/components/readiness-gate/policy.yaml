# Allows a Pod to change only the kubesup.dev/healthy condition in its own status.
# Applies to each ServiceAccount with the label kubesup.dev/account: self-only, in that account's namespace. Other users
# are not restricted.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: kubesup-readiness-gate
spec:
  failurePolicy: Fail
  paramKind:
    apiVersion: v1
    kind: ServiceAccount
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [pods/status]
  matchConditions:
    - name: from-service-account
      expression: >-
        request.userInfo.username ==
        'system:serviceaccount:' + params.metadata.namespace + ':' + params.metadata.name
  variables:
    - name: podName
      expression: "request.userInfo.?extra[?'authentication.kubernetes.io/pod-name'].orValue([])"
    - name: podUid
      expression: "request.userInfo.?extra[?'authentication.kubernetes.io/pod-uid'].orValue([])"
    - name: others
      expression: "object.?status.?conditions.orValue([]).filter(it, it.type != 'kubesup.dev/healthy')"
    - name: oldOthers
      expression: "oldObject.?status.?conditions.orValue([]).filter(it, it.type != 'kubesup.dev/healthy')"
  validations:
    - expression: >-
        variables.podName == [oldObject.metadata.name] && variables.podUid == [oldObject.metadata.uid]
      message: kubesup can change only its own Pod
      reason: Forbidden
    - expression: >-
        size(variables.others) == size(variables.oldOthers) &&
        variables.others.all(it, it in variables.oldOthers)
      message: kubesup cannot change conditions other than kubesup.dev/healthy
      reason: Forbidden
    # Compares all fields, including future ones, except those that the API server changes on each write.
    - expression: >-
        object.?status.orValue({}).all(key, key == 'conditions' ||
        object.status[?key] == oldObject.?status[?key]) &&
        oldObject.?status.orValue({}).all(key, key == 'conditions' || key in object.?status.orValue({}))
      message: kubesup cannot change Pod status fields other than conditions
      reason: Forbidden
    - expression: >-
        object.metadata.all(key, key in ['managedFields', 'resourceVersion', 'generation'] ||
        object.metadata[?key] == oldObject.metadata[?key]) &&
        oldObject.metadata.all(key, key == 'managedFields' || key in object.metadata)
      message: kubesup cannot change Pod metadata in a status update
      reason: Forbidden
    - expression: >-
        object.all(key, key in ['metadata', 'status'] || object[?key] == oldObject[?key]) &&
        oldObject.all(key, key == 'status' || key in object)
      message: kubesup cannot change Pod fields other than the status
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: kubesup-readiness-gate
spec:
  policyName: kubesup-readiness-gate
  validationActions: [Deny]
  paramRef:
    # The namespace defaults to that of the Pod.
    selector:
      matchLabels: {kubesup.dev/account: self-only}
    parameterNotFoundAction: Allow
