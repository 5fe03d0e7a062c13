# Adds kubesup to each new Pod that has the label kubesup.dev/inject. The Pod needs no service account token or RBAC rule.
# Requires Kubernetes 1.36 and a container runtime that supports image volumes (containerd 2.1). You need cluster
# administrator permissions to install the policies. See docs/how-to/add-kubesup-to-a-chart.md.
#
# To use another kubesup image, edit the `image` variable. To select other namespaces, edit `namespaceSelector` in both
# bindings.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata:
  name: kubesup-inject
spec:
  failurePolicy: Fail
  # Another injector can add the named container.
  reinvocationPolicy: IfNeeded
  matchConstraints:
    objectSelector:
      matchExpressions:
        - {key: kubesup.dev/inject, operator: Exists}
        - {key: kubesup.dev/inject, operator: NotIn, values: ["false"]}
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}
  matchConditions:
    # The mutation would silently replace such a volume or mount. This condition also prevents a second injection.
    - name: names-and-paths-are-free
      expression: >-
        !object.spec.?volumes.orValue([]).exists(v, v.name in ['kubesup', 'kubesup-image']) &&
        !object.spec.containers.exists(c, c.?volumeMounts.orValue([]).exists(m, m.mountPath.matches('^/kubesup(-image)?/?$')) ||
        c.?volumeDevices.orValue([]).exists(d, d.devicePath.matches('^/kubesup(-image)?/?$')))
    - name: linux
      expression: "object.spec.?os.?name.orValue('linux') == 'linux'"
  variables:
    - name: image
      expression: "'kubesup:0.1.0'"
    - name: annotations
      expression: "object.metadata.?annotations.orValue({})"
    - name: name
      expression: >-
        object.metadata.labels['kubesup.dev/inject'] != 'true' ? object.metadata.labels['kubesup.dev/inject'] :
        variables.annotations[?'kubectl.kubernetes.io/default-container'].orValue(object.spec.containers[0].name)
    - name: index
      expression: "object.spec.containers.map(c, c.name).indexOf(variables.name)"
    - name: container
      expression: "object.spec.containers[variables.index]"
    - name: command
      expression: "variables.container.?command.orValue([])"
    - name: entrypoint
      expression: "variables.annotations[?'kubesup.dev/entrypoint'].orValue('').trim()"
    - name: reconfigure
      expression: "variables.annotations[?'kubesup.dev/reconfigure'].orValue('').trim()"
    # Admission cannot read the image's ENTRYPOINT.
    - name: injects
      expression: "variables.index >= 0 && (variables.command.size() > 0 || variables.entrypoint != '')"
    # A search in a list of names costs less than a nested loop, which exceeds the CEL cost limit with 600 mounts.
    - name: volumes
      expression: "object.spec.?volumes.orValue([]).filter(v, has(v.configMap) || has(v.secret) || has(v.projected))"
    - name: volumeNames
      expression: "variables.volumes.map(v, v.name)"
    # The sources of `projected: {}` are null.
    - name: tokenVolumeNames
      expression: >-
        variables.volumes.filter(v, dyn(v.?projected.?sources.orValue([])) != null &&
        v.?projected.?sources.orValue([]).exists(s, has(s.serviceAccountToken))).map(v, v.name)
    # The mounts of ConfigMap, Secret and projected volumes, except the automatic service account volume.
    - name: mounts
      expression: >-
        variables.container.?volumeMounts.orValue([])
        .filter(m, !m.name.startsWith('kube-api-access-') && m.name in variables.volumeNames)
    # The kubelet never updates a subPath mount. A token would cause a reload at each rotation. The watch setting cannot
    # express a comma or a relative path, and rejects paths in kubesup's root directory.
    - name: watchable
      expression: >-
        variables.mounts.filter(m, m.?subPath.orValue('') == '' && m.?subPathExpr.orValue('') == '' &&
        m.mountPath.matches('^/[^,]+$') && !m.mountPath.startsWith('/kubesup/') && !(m.name in variables.tokenVolumeNames))
        .map(m, string(m.mountPath))
    # kubesup would not start with a path that is relative or overlaps its root directory.
    - name: watched
      expression: >-
        variables.reconfigure == '' ? [] : !('kubesup.dev/watch' in variables.annotations) ? variables.watchable :
        variables.annotations['kubesup.dev/watch'].split(',').map(path, path.trim())
        .filter(path, path.startsWith('/') && !path.matches('^/+(kubesup(/.*)?)?$'))
    - name: unwatched
      expression: >-
        variables.mounts.map(m, string(m.mountPath)).filter(path, !(path in variables.watched && path in variables.watchable))
    # These settings preserve the container's behavior: it exits when the program exits, opens no port, writes directly to
    # the log, forwards SIGHUP and gets its whole grace period.
    - name: settings
      expression: >-
        [['name', string(variables.name)], ['on-exit', 'exit'], ['listen-http', 'none'], ['output', 'inherit'],
        ['rewrite-signal', 'HUP=HUP'], ['tty', variables.container.?tty.orValue(false) ? 'true' : ''],
        ['shutdown-timeout', string(object.spec.?terminationGracePeriodSeconds.orValue(30)) + 's']]
    # A flag overrides a variable, so omit the flag of each setting that the container's env contains.
    - name: flags
      expression: >-
        variables.settings.filter(s, s[1] != '' &&
        !variables.container.?env.orValue([]).exists(e, e.name == 'KUBESUP_' + s[0].upperAscii().replace('-', '_')))
        .map(s, '--' + s[0] + '=' + s[1]) +
        (variables.reconfigure == '' ? [] : ['--reconfigure=' + variables.reconfigure]) +
        (variables.watched.size() == 0 ? [] : ['--watch=' + variables.watched.join(',')]) +
        (variables.command.size() > 0 ? [] : ['--entrypoint=' + variables.entrypoint])
  mutations:
    # `command` is an atomic list, which an apply configuration cannot change. `$$` prevents expansion by the kubelet.
    - patchType: JSONPatch
      jsonPatch:
        expression: >-
          !variables.injects ? [] : [JSONPatch{
            op: 'add', path: '/spec/containers/' + string(variables.index) + '/command',
            value: ['/kubesup-image/bin/kubesup', 'run', '--no-cluster'] + variables.flags.map(flag, flag.replace('$', '$$')) +
              ['--'] + variables.command}]
    - patchType: ApplyConfiguration
      applyConfiguration:
        expression: >-
          !variables.injects ? Object{} : Object{
            metadata: Object.metadata{annotations: {
              'inject.kubesup.dev/watched': variables.watched.join(','),
              'inject.kubesup.dev/not-watched': variables.unwatched.join(',')}},
            spec: Object.spec{
              volumes: [
                Object.spec.volumes{name: 'kubesup', emptyDir: Object.spec.volumes.emptyDir{}},
                Object.spec.volumes{name: 'kubesup-image',
                  image: Object.spec.volumes.image{reference: variables.image, pullPolicy: 'IfNotPresent'}}],
              containers: [Object.spec.containers{name: variables.name, volumeMounts: [
                Object.spec.containers.volumeMounts{name: 'kubesup', mountPath: '/kubesup'},
                Object.spec.containers.volumeMounts{name: 'kubesup-image', mountPath: '/kubesup-image', readOnly: true}]}]}}
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata:
  name: kubesup-inject
spec:
  policyName: kubesup-inject
  matchResources:
    # A label and an annotation can replace a container's command, so skip the namespaces with privileged Pods.
    namespaceSelector: {matchExpressions: [{key: kubernetes.io/metadata.name, operator: NotIn, values: [kube-system, kube-public, kube-node-lease]}]}
---
# Warns if the policy above will not do what the label and the annotations request. A mutating policy cannot warn. This
# policy also matches workloads, because users do not see the warnings for Pods that a controller creates.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: kubesup-inject
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}
      - {apiGroups: [apps], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [deployments, statefulsets, daemonsets]}
      - {apiGroups: [batch], apiVersions: [v1], operations: [CREATE], resources: [jobs]}
  matchConditions:
    - name: labeled
      expression: >-
        dyn(object).spec.?template.?metadata.?labels[?'kubesup.dev/inject']
        .orValue(object.metadata.?labels[?'kubesup.dev/inject'].orValue('false')) != 'false'
  variables:
    - name: pod
      expression: "request.kind.kind == 'Pod' ? dyn(object) : dyn(object).spec.template"
    - name: label
      expression: "variables.pod.?metadata.?labels[?'kubesup.dev/inject'].orValue('')"
    - name: annotations
      expression: "variables.pod.?metadata.?annotations.orValue({})"
    - name: name
      expression: >-
        !(variables.label in ['true', '']) ? variables.label :
        variables.annotations[?'kubectl.kubernetes.io/default-container'].orValue(variables.pod.spec.containers[0].name)
    - name: ignored
      expression: >-
        variables.annotations.filter(key, key.startsWith('kubesup.dev/') &&
        !(key in ['kubesup.dev/entrypoint', 'kubesup.dev/reconfigure', 'kubesup.dev/watch']))
  validations:
    - expression: "variables.label != ''"
      message: >-
        kubesup is not injected: the Pod has no value for the label kubesup.dev/inject; set the label to "true" in the
        Pod template
    - expression: "variables.pod.spec.containers.exists(c, c.name == variables.name)"
      messageExpression: >-
        'kubesup is not injected: no container is named ' + string(variables.name) + '; fix the label kubesup.dev/inject'
    - expression: >-
        variables.pod.spec.containers.all(c, c.name != variables.name || c.?command.orValue([]).size() > 0 ||
        variables.annotations[?'kubesup.dev/entrypoint'].orValue('').trim() != '')
      messageExpression: >-
        'kubesup is not injected: container ' + string(variables.name) + ' has no command, and admission cannot read ' +
        'the ENTRYPOINT of its image; set command, or the annotation kubesup.dev/entrypoint'
    - expression: >-
        'inject.kubesup.dev/watched' in variables.annotations ||
        !variables.pod.spec.?volumes.orValue([]).exists(v, v.name in ['kubesup', 'kubesup-image']) &&
        !variables.pod.spec.containers.exists(c, c.?volumeMounts.orValue([]).exists(m, m.mountPath.matches('^/kubesup(-image)?/?$')) ||
        c.?volumeDevices.orValue([]).exists(d, d.devicePath.matches('^/kubesup(-image)?/?$')))
      message: >-
        kubesup is not injected: the Pod already has a volume or a mount path named kubesup or kubesup-image; rename it,
        or remove the label kubesup.dev/inject
    - expression: "variables.pod.spec.?os.?name.orValue('linux') == 'linux'"
      message: "kubesup is not injected: kubesup runs only on Linux; remove the label kubesup.dev/inject"
    - expression: "variables.annotations[?'kubesup.dev/reconfigure'].orValue('').trim() != ''"
      message: >-
        kubesup watches no files: the Pod has no annotation kubesup.dev/reconfigure; set it to signal:HUP,
        http://:PORT/PATH, exec:COMMAND, restart or none
    - expression: >-
        variables.annotations[?'kubesup.dev/watch'].orValue('').split(',').map(path, path.trim())
        .all(path, path == '' || path.startsWith('/') && !path.matches('^/+(kubesup(/.*)?)?$'))
      message: >-
        kubesup ignores a path in kubesup.dev/watch: each path must be absolute and must not overlap /kubesup
    - expression: "variables.ignored.size() == 0"
      messageExpression: >-
        'kubesup ignores the annotation ' + string(variables.ignored[0]) + ': an injected kubesup does not read its Pod; ' +
        'use a KUBESUP_ environment variable if the setting has one'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: kubesup-inject
spec:
  policyName: kubesup-inject
  validationActions: [Warn]
  matchResources:
    namespaceSelector: {matchExpressions: [{key: kubernetes.io/metadata.name, operator: NotIn, values: [kube-system, kube-public, kube-node-lease]}]}
