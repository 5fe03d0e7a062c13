# Allows a Pod to change only its own kubesup.dev/role label.
# Applies to each ServiceAccount with the label kubesup.dev/account: self-only, in that account's namespace. Other users
# are not restricted.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: kubesup-role-label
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
        resources: [pods]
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
    - name: labels
      expression: "object.metadata.?labels.orValue({})"
    - name: oldLabels
      expression: "oldObject.metadata.?labels.orValue({})"
  validations:
    - expression: >-
        variables.podName == [oldObject.metadata.name] && variables.podUid == [oldObject.metadata.uid]
      message: kubesup can change only its own Pod
      reason: Forbidden
    - expression: >-
        variables.labels.all(key, key == 'kubesup.dev/role' ||
        (key in variables.oldLabels && variables.labels[key] == variables.oldLabels[key])) &&
        variables.oldLabels.all(key, key == 'kubesup.dev/role' || key in variables.labels)
      message: kubesup cannot change labels other than kubesup.dev/role
      reason: Forbidden
    - expression: "variables.labels[?'kubesup.dev/role'].orValue('follower') in ['leader', 'follower']"
      message: the label kubesup.dev/role must be leader or follower
      reason: Forbidden
    # Compares all fields, including future ones, except those that the API server changes on each write.
    - expression: >-
        object.metadata.all(key, key in ['labels', 'managedFields', 'resourceVersion', 'generation'] ||
        object.metadata[?key] == oldObject.metadata[?key]) &&
        oldObject.metadata.all(key, key in ['labels', 'managedFields'] || key in object.metadata)
      message: kubesup cannot change Pod metadata other than the label kubesup.dev/role
      reason: Forbidden
    - expression: >-
        object.all(key, key == 'metadata' || object[?key] == oldObject[?key]) &&
        oldObject.all(key, key in object)
      message: kubesup cannot change Pod fields other than the label kubesup.dev/role
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: kubesup-role-label
spec:
  policyName: kubesup-role-label
  validationActions: [Deny]
  paramRef:
    # The namespace defaults to that of the Pod.
    selector:
      matchLabels: {kubesup.dev/account: self-only}
    parameterNotFoundAction: Allow
