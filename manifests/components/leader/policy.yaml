# Restricts how a Pod can change a Lease.
# Applies to each ServiceAccount with the label kubesup.dev/account: self-only, in that account's namespace. Other users
# are not restricted, and only they can request a leadership transfer.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: kubesup-leader
spec:
  failurePolicy: Fail
  paramKind:
    apiVersion: v1
    kind: ServiceAccount
  matchConstraints:
    resourceRules:
      - apiGroups: [coordination.k8s.io]
        apiVersions: [v1]
        operations: [CREATE, UPDATE]
        resources: [leases]
  matchConditions:
    - name: from-service-account
      expression: >-
        request.userInfo.username ==
        'system:serviceaccount:' + params.metadata.namespace + ':' + params.metadata.name
  variables:
    - name: podName
      expression: "request.userInfo.?extra[?'authentication.kubernetes.io/pod-name'].orValue([''])[0]"
    - name: podUid
      expression: "request.userInfo.?extra[?'authentication.kubernetes.io/pod-uid'].orValue([''])[0]"
    # Creating a Lease counts as a change to an empty Lease.
    - name: old
      expression: "request.operation == 'CREATE' ? dyn({'metadata': {}, 'spec': {}}) : oldObject"
    - name: holder
      expression: "object.?spec.?holderIdentity.orValue('')"
    - name: oldHolder
      expression: "variables.old.?spec.?holderIdentity.orValue('')"
    # An identity is <pod>/<container>/<uid>/<nonce>. An earlier container of the same Pod counts as that Pod.
    - name: held
      expression: >-
        variables.oldHolder.split('/').size() == 4 &&
        variables.oldHolder.split('/')[0] == variables.podName && variables.oldHolder.split('/')[2] == variables.podUid
    - name: holds
      expression: >-
        variables.holder.matches('^[a-z0-9.-]+/[a-z0-9.-]+/[a-z0-9.-]+/[a-z0-9.-]+$') &&
        variables.holder.split('/')[0] == variables.podName && variables.holder.split('/')[2] == variables.podUid
    - name: term
      expression: "object.?spec.?leaseTransitions.orValue(0)"
    - name: oldTerm
      expression: "variables.old.?spec.?leaseTransitions.orValue(0)"
    - name: annotations
      expression: "object.metadata.?annotations.orValue({})"
    - name: oldAnnotations
      expression: "variables.old.metadata.?annotations.orValue({})"
    - name: bids
      expression: "variables.annotations[?'kubesup.dev/bids'].orValue('').split(' ')"
    - name: oldBids
      expression: "variables.oldAnnotations[?'kubesup.dev/bids'].orValue('').split(' ')"
  validations:
    - expression: "variables.podName != '' && variables.podUid != ''"
      message: kubesup can write a Lease only with a token that is bound to a Pod
      reason: Forbidden
    - expression: "variables.holder == variables.oldHolder || variables.holder == '' || variables.holds"
      message: kubesup can set only its own Pod as the Lease holder
      reason: Forbidden
    - expression: "variables.holder != '' || variables.oldHolder == '' || variables.held"
      message: kubesup cannot release a Lease that another Pod holds
      reason: Forbidden
    - expression: "variables.held || variables.holds || object.?spec == variables.old.?spec"
      message: kubesup cannot change a Lease that another Pod holds
      reason: Forbidden
    # The term can increase by more than 1 if the Lease was recreated or its term was lowered. The step is limited so
    # that a Pod cannot quickly exhaust the 2^31 terms.
    - expression: >-
        variables.holds && variables.term > variables.oldTerm && variables.term - variables.oldTerm <= (variables.oldTerm == 0 ? 1000000 : 10000) ||
        variables.term == variables.oldTerm && (variables.holder == '' || variables.holder == variables.oldHolder)
      message: kubesup must increase the term by a limited step when it acquires the Lease, and cannot change the term otherwise
      reason: Forbidden
    - expression: "!(variables.held || variables.holds) || object.spec.?leaseDurationSeconds.orValue(1) <= 300"
      message: kubesup cannot set a lease duration of more than 300 seconds
      reason: Forbidden
    - expression: >-
        variables.annotations[?'kubesup.dev/transfer'].orValue('') ==
        variables.oldAnnotations[?'kubesup.dev/transfer'].orValue('') ||
        !('kubesup.dev/transfer' in variables.annotations) && (variables.held || variables.holds)
      message: kubesup cannot request a transfer from inside a Pod; run kubesup leader transfer with your own credentials
      reason: Forbidden
    - expression: >-
        variables.held || variables.holds || ['kubesup.dev/acquire-version', 'kubesup.dev/released-term'].all(key,
        variables.annotations[?key].orValue('') == variables.oldAnnotations[?key].orValue(''))
      message: kubesup cannot change the acquire version or released term of a Lease that another Pod holds
      reason: Forbidden
    - expression: >-
        variables.held || variables.holds ||
        variables.bids.all(bid, bid in variables.oldBids || !bid.contains('@') ||
        bid.split('@')[1].startsWith(variables.podName + '/') && bid.contains('/' + variables.podUid + '/')) &&
        (variables.bids[0] != variables.oldBids[0] || variables.oldBids.all(bid, bid in variables.bids ||
        bid.contains('@' + variables.podName + '/') && bid.contains('/' + variables.podUid + '/')))
      message: kubesup can bid only for its own Pod
      reason: Forbidden
    - expression: >-
        variables.annotations.all(key, key.startsWith('kubesup.dev/') ||
        key in variables.oldAnnotations && variables.annotations[key] == variables.oldAnnotations[key]) &&
        variables.oldAnnotations.all(key, key.startsWith('kubesup.dev/') || key in variables.annotations)
      message: kubesup can change only annotations that start with kubesup.dev/
      reason: Forbidden
    - expression: >-
        ['labels', 'finalizers', 'ownerReferences'].all(key,
        object.metadata[?key] == variables.old.metadata[?key])
      message: kubesup cannot change the Lease's labels, finalizers or owners
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: kubesup-leader
spec:
  policyName: kubesup-leader
  validationActions: [Deny]
  paramRef:
    # The namespace defaults to that of the Lease.
    selector:
      matchLabels: {kubesup.dev/account: self-only}
    parameterNotFoundAction: Allow
