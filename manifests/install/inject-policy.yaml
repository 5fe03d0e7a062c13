# Adds kubesup to each new Pod that has the label kubesup.dev/inject. Requires Kubernetes 1.36 and a container runtime
# that supports image volumes (containerd 2.1). You need cluster administrator permissions to install the policies. See
# docs/how-to/add-kubesup-to-a-chart.md.
#
# To use another kubesup image, edit the `image` variable. To select other namespaces, edit `namespaceSelector`.
#
# The three policies are in one List, so that they can share their variables through a YAML anchor. The API server
# evaluates a variable only if a policy uses it. src/manifests implements the same mutation for the kubesup commands.
apiVersion: v1
kind: List
items:
- apiVersion: admissionregistration.k8s.io/v1
  kind: MutatingAdmissionPolicy
  metadata:
    name: kubesup-inject
  spec:
    failurePolicy: Ignore
    # Another injector can add the named container.
    reinvocationPolicy: IfNeeded
    matchConstraints:
      objectSelector:
        matchExpressions:
          - {key: kubesup.dev/inject, operator: Exists}
          - {key: kubesup.dev/inject, operator: NotIn, values: ["false"]}
      resourceRules:
        - {apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}
    variables: &variables
      - name: image
        expression: "'kubesup:0.1.0'"

      # The Pod or Pod template, and the selected container.
      - name: pod
        expression: >-
          request.kind.kind == 'Pod' ? dyn(object) :
          request.kind.kind == 'CronJob' ? dyn(object).spec.jobTemplate.spec.template : dyn(object).spec.template
      - name: label
        expression: "string(variables.pod.?metadata.?labels[?'kubesup.dev/inject'].orValue(''))"
      - name: annotations
        expression: "variables.pod.?metadata.?annotations.orValue({})"
      - name: containerNames
        expression: "variables.pod.spec.containers.map(c, string(c.name))"
      - name: name
        expression: >-
          variables.label != 'true' ? variables.label :
          string(variables.annotations[?'kubectl.kubernetes.io/default-container']
          .orValue(variables.containerNames.size() == 1 ? variables.containerNames[0] : ''))
      - name: index
        expression: "variables.containerNames.indexOf(variables.name)"
      - name: container
        expression: "variables.pod.spec.containers[variables.index]"
      - name: command
        expression: "variables.container.?command.orValue([]).map(word, string(word))"
      - name: envNames
        expression: "variables.container.?env.orValue([]).map(e, string(e.name))"
      # The name of the Deployment, StatefulSet or DaemonSet, or an empty string.
      - name: workload
        expression: >-
          request.kind.kind in ['Deployment', 'StatefulSet', 'DaemonSet'] ? request.name :
          object.metadata.?ownerReferences.orValue([]).filter(o, o.?controller.orValue(false) && o.apiVersion == 'apps/v1')
          .map(o, o.kind in ['StatefulSet', 'DaemonSet'] ? string(o.name) :
          o.kind == 'ReplicaSet' && o.name.endsWith('-' + object.metadata.labels[?'pod-template-hash'].orValue('')) ?
          o.name.substring(0, string(o.name).lastIndexOf('-')) : '').join('')

      # The annotations that the policies read. A missing annotation is an empty string.
      - name: entrypoint
        expression: "variables.annotations[?'kubesup.dev/entrypoint'].orValue('').trim()"
      - name: removals
        expression: >-
          variables.annotations[?'kubesup.dev/remove-annotations'].orValue('').split(',').map(name, name.trim())
          .filter(name, name != '')
      - name: settings
        expression: >-
          ['reconfigure', 'hooks', 'package', 'watch', 'rollout', 'health-check', 'listen-http', 'key', 'certs', 'ca-certs']
          .transformMapEntry(i, key, {key: variables.annotations[?(variables.name + '.kubesup.dev/' + key)]
          .orValue(variables.annotations[?('kubesup.dev/' + key)].orValue('')).trim()})
      - name: canary
        expression: "variables.settings.rollout == 'canary'"
      - name: hasHooks
        expression: "variables.settings.hooks != '' || variables.settings['package'] != ''"
      # A JSON array of strings, or words with complete shell quoting.
      - name: commandPattern
        expression: >-
          r'''(?s:\[\s*"([^"\\]|\\.)+"\s*(,\s*"([^"\\]|\\.)*"\s*)*\]|''' +
          r'''([^\s\[#'"\\]|\\.|'[^']+'|"([^"\\]|\\.)+")([^'"\\]|\\.|'[^']*'|"([^"\\]|\\.)*")*)'''
      - name: portPattern
        expression: >-
          r'([1-9]\d{0,3}|[1-5]\d{4}|6[0-4]\d{3}|65[0-4]\d\d|655[0-2]\d|6553[0-5])'
      # Every signal except SIGKILL (9) and SIGSTOP (19).
      - name: signalPattern
        expression: >-
          r'(?i:(SIG)?(HUP|INT|QUIT|ILL|TRAP|ABRT|BUS|FPE|USR[12]|SEGV|PIPE|ALRM|TERM|STKFLT|CHLD|CONT|TSTP|TTIN|TTOU|' +
          r'URG|XCPU|XFSZ|VTALRM|PROF|WINCH|IO|PWR|SYS|RTMIN|RTMAX|(RTMIN\+|RTMAX-)([12]?\d|30))|[1-8]|1[0-8]|[2-5]\d|6[0-4])'
      # The environment takes precedence over an annotation.
      - name: reconfigure
        expression: >-
          !('KUBESUP_RECONFIGURE' in variables.envNames) ? variables.settings.reconfigure :
          variables.container.env[variables.envNames.lastIndexOf('KUBESUP_RECONFIGURE')].?value.orValue('').trim()
      - name: reloads
        expression: >-
          variables.reconfigure == '' ? variables.hasHooks :
          variables.reconfigure.matches(r'^(restart|none|signal:\s*' + variables.signalPattern +
          r'|exec:\s*' + variables.commandPattern +
          r'|https?://(localhost|[\d.]+|\[[0-9a-fA-F:]+\])?(:' + variables.portPattern + r')?(/\S*)?)$') &&
          variables.reconfigure.findAll(r'^https?://([\d.]+|\[[^\]]+)').all(start, isIP(start.find(r'[^/\[]+$')))

      # The mounts. Lookups in a map or a string replace nested loops, which would exceed the CEL cost limit.
      - name: volumes
        expression: "variables.pod.spec.?volumes.orValue([]).transformMapEntry(i, v, {string(v.name): v})"
      - name: mounts
        expression: "variables.container.?volumeMounts.orValue([]).map(m, m)"
      # The mount paths without trailing slashes.
      - name: paths
        expression: "variables.mounts.map(m, string(m.mountPath).find('(?s)^.*[^/]'))"
      - name: pathLines
        expression: >-
          '\n' + variables.paths.join('\n')
      - name: postStart
        expression: >-
          variables.container.?lifecycle.?postStart.?exec.?command.orValue([]).map(word, string(word)).join('\n')
      # The treatment of each mount. The kubelet never updates a subPath mount. A postStart hook runs before kubesup has
      # written the managed files. A token would cause a reload at each rotation. The watch setting cannot express a
      # comma or a relative path. The sources of `projected: {}` are null.
      - name: treatments
        expression: >-
          variables.mounts.transformList(i, m, variables.volumes[?m.name].optMap(v,
          !has(v.configMap) && !has(v.secret) && !has(v.projected) ? 'other' :
          m.?subPath.orValue('') != '' || m.?subPathExpr.orValue('') != '' ? 'subPath' :
          has(v.configMap) && m.mountPath.startsWith('/') && !variables.postStart.contains(variables.paths[i]) ? 'managed' :
          dyn(v.?projected.?sources.orValue([])) != null &&
          v.?projected.?sources.orValue([]).exists(s, has(s.serviceAccountToken)) ? 'other' :
          m.mountPath.matches('^/[^,]+$') ? 'watched' : 'other').orValue('other'))
      # The indexes of the managed mounts in volumeMounts.
      - name: managed
        expression: "variables.treatments.transformList(i, treatment, treatment == 'managed', i)"
      - name: configMaps
        expression: "variables.managed.map(i, variables.volumes[variables.mounts[i].name].configMap)"
      # The container runtime cannot create a mount point in a read-only mount.
      - name: readOnly
        expression: >-
          variables.managed.map(i, variables.pathLines.indexOf('\n' + variables.paths[i] + '/') < 0)
      - name: watched
        expression: "variables.mounts.transformList(i, m, variables.treatments[i] == 'watched', string(m.mountPath))"
      - name: subPaths
        expression: "variables.paths.transformList(i, path, variables.treatments[i] == 'subPath', path)"
      - name: watchSetting
        expression: "variables.settings.watch.split(',').map(path, path.trim()).filter(path, path != '')"
      - name: watchIsValid
        expression: "variables.watchSetting.all(path, path.startsWith('/') && !path.matches('^/+(kubesup(/.*)?)?$'))"
      - name: hasFiles
        expression: >-
          variables.managed.size() > 0 || variables.watched.size() > 0 ||
          variables.watchSetting.size() > 0 && variables.watchIsValid

      # The readiness probe.
      - name: probe
        expression: "variables.container.readinessProbe"
      - name: endpoint
        expression: "has(variables.probe.httpGet) ? variables.probe.httpGet : variables.probe.tcpSocket"
      - name: probeHost
        expression: "string(variables.endpoint.?host.orValue(''))"
      - name: probePort
        expression: >-
          type(variables.endpoint.port) != string ? int(variables.endpoint.port) :
          variables.container.?ports.orValue([]).filter(p, p.?name.orValue('') == variables.endpoint.port)
          .map(p, int(p.containerPort))[?0].orValue(0)
      - name: runsProbe
        expression: >-
          has(variables.container.readinessProbe) && (has(variables.probe.exec) ||
          (has(variables.probe.httpGet) || has(variables.probe.tcpSocket)) && variables.probePort > 0 &&
          (variables.probeHost in ['', 'localhost'] || isIP(variables.probeHost)))
      # The port at which the kubelet can reach kubesup, or 0.
      - name: port
        expression: >-
          ['key', 'certs', 'ca-certs'].exists(key, variables.settings[key] != '') ||
          ['LISTEN_HTTP', 'KEY', 'CERTS', 'CA_CERTS'].exists(name, 'KUBESUP_' + name in variables.envNames) ? 0 :
          variables.settings['listen-http'] == '' ? 9631 :
          variables.settings['listen-http'].matches(r'^((0\.0\.0\.0|\[::\])?:)?' + variables.portPattern + '$') ?
          int(variables.settings['listen-http'].find('[0-9]+$')) : 0
      - name: replacesProbe
        expression: >-
          variables.canary && variables.port > 0 && (variables.runsProbe || !has(variables.container.readinessProbe))

      # A canary restarts its program unless the reload reports a result. The liveness probe must allow for that restart.
      - name: extendsLiveness
        expression: >-
          variables.canary && has(variables.container.livenessProbe) && !variables.reconfigure.matches('^(https?://|exec:)')
      - name: gracePeriod
        expression: "[[int(variables.pod.spec.?terminationGracePeriodSeconds.orValue(30)), 0].max(), 4294967295].min()"
      - name: restartSeconds
        expression: >-
          variables.gracePeriod + variables.container.livenessProbe.?initialDelaySeconds.orValue(0) +
          variables.container.?startupProbe
          .optMap(p, p.?initialDelaySeconds.orValue(0) + p.periodSeconds * p.failureThreshold).orValue(0)
      - name: livenessThreshold
        expression: >-
          variables.container.?livenessProbe.optMap(p, [2147483647,
          int(p.failureThreshold + (variables.restartSeconds + p.periodSeconds - 1) / p.periodSeconds)].min()).value()

      # Without KILL, kubesup cannot signal a program that has switched users. SETUID already lets a process become any
      # user and signal that user's processes, so the container gains no privilege.
      - name: capabilities
        expression: >-
          ['add', 'drop'].transformMapEntry(i, list, {list: variables.container.?securityContext.?capabilities
          .optFlatMap(c, list == 'add' ? c.?add : c.?drop).orValue([]).map(name, string(name).upperAscii())})
      - name: addsKill
        expression: >-
          'ALL' in variables.capabilities.drop && 'SETUID' in variables.capabilities.add &&
          !('KILL' in variables.capabilities.add)

      # The annotation that describes the original container. src/settings/injection.rs defines its fields.
      - name: mountsYaml
        expression: >-
          variables.configMaps.transformList(n, c,
          '{mountPath: %s, configMap: {name: %s, optional: %s, defaultMode: %d, items: [%s]}}'.format([
          strings.quote(variables.mounts[variables.managed[n]].mountPath), strings.quote(c.name),
          c.?optional.orValue(false), c.?defaultMode.orValue(420),
          c.?items.orValue([]).map(item, '{key: %s, path: %s%s}'.format([strings.quote(item.key), strings.quote(item.path),
          has(item.mode) ? ', mode: ' + string(item.mode) : ''])).join(', ')])).join(', ')
      - name: endpointYaml
        expression: >-
          'port: ' + string(variables.probePort) +
          (variables.probeHost == '' ? '' : ', host: ' + strings.quote(variables.probeHost))
      - name: actionYaml
        expression: >-
          has(variables.probe.exec) ?
          'exec: {command: [%s]}'.format([variables.probe.exec.command.map(word, strings.quote(word)).join(', ')]) :
          has(variables.probe.tcpSocket) ? 'tcpSocket: {%s}'.format([variables.endpointYaml]) :
          'httpGet: {%s, path: %s, scheme: %s, httpHeaders: [%s]}'.format([variables.endpointYaml,
          strings.quote(variables.endpoint.path), variables.endpoint.scheme, variables.endpoint.?httpHeaders.orValue([])
          .map(h, '{name: %s, value: %s}'.format([strings.quote(h.name), strings.quote(h.?value.orValue(''))])).join(', ')])
      - name: description
        expression: >-
          ['name: ' + strings.quote(variables.name),
          variables.workload == '' ? '' : 'workload: ' + strings.quote(variables.workload),
          'terminationGracePeriodSeconds: ' + string(variables.gracePeriod),
          variables.container.?tty.orValue(false) ? 'tty: true' : '',
          'mounts: [%s]'.format([variables.mountsYaml]),
          'watch: [%s]'.format([variables.watched.map(path, strings.quote(path)).join(', ')]),
          !variables.runsProbe ? '' :
          'readinessProbe: {%s, initialDelaySeconds: %d, periodSeconds: %d, timeoutSeconds: %d, failureThreshold: %d}'
          .format([variables.actionYaml, variables.probe.?initialDelaySeconds.orValue(0), variables.probe.periodSeconds,
          variables.probe.timeoutSeconds, variables.probe.failureThreshold])].filter(line, line != '').join('\n')

      # The decision. A conflict also prevents a second injection.
      - name: conflicts
        expression: >-
          (variables.volumes.map(name, name) +
          dyn(object).spec.?volumeClaimTemplates.orValue([]).map(claim, string(claim.metadata.name)))
          .filter(name, name.matches('^kubesup(-image|-pod|-source-.*)?$')) +
          (variables.paths + variables.container.?volumeDevices.orValue([]).map(d, string(d.devicePath)))
          .filter(path, path.matches('^/*kubesup(-image|-inject)?(/|$)'))
      # The first three limits keep each expression under the CEL cost limit. The annotations of a Pod must not exceed
      # 256 KiB, and the last limit leaves room for those that controllers add.
      - name: tooLarge
        expression: >-
          variables.mounts.size() > 1000 || variables.managed.size() * variables.pathLines.size() > 5000000 ||
          variables.configMaps.map(c, c.?items.orValue([]).size()).sum() > 5000 ||
          variables.annotations.map(key, key.size() + bytes(variables.annotations[key]).size()).sum() +
          bytes(variables.description).size() > 250000
      # The reason why kubesup cannot be injected, or an empty string.
      - name: obstacle
        expression: >-
          variables.label == '' ?
            'the Pod has no value for the label kubesup.dev/inject; set the label to a container name in the Pod template' :
          variables.pod.spec.containers.filter(c, c.name == variables.name)[?0].?restartPolicy
          .orValue(variables.pod.spec.?restartPolicy.orValue('Always')) != 'Always' ?
            'the restart policy is not Always, and a reload could interrupt a task; remove the label kubesup.dev/inject' :
          variables.name == '' ?
            'the Pod has several containers; set the label kubesup.dev/inject to one of ' + variables.containerNames.join(', ') :
          variables.index < 0 ?
            'no container is named ' + variables.name + '; set the label kubesup.dev/inject to one of ' +
            variables.containerNames.join(', ') :
          variables.pod.spec.?os.?name.orValue('linux') != 'linux' ||
          variables.pod.spec.?nodeSelector[?'kubernetes.io/os'].orValue('linux') != 'linux' ?
            'kubesup runs only on Linux; remove the label kubesup.dev/inject' :
          variables.command.size() == 0 && variables.entrypoint == '' ?
            'container ' + variables.name + ' has no command, and admission cannot read the ENTRYPOINT of its image; ' +
            'set command, or the annotation kubesup.dev/entrypoint' :
          variables.command.size() == 0 && !variables.entrypoint.matches('^' + variables.commandPattern + '$') ?
            'invalid annotation kubesup.dev/entrypoint; use words with matching quotes, or a JSON array of strings' :
          variables.conflicts.size() > 0 ?
            'the Pod already has a volume or a mount path named ' + variables.conflicts.min() +
            '; rename it, or remove the label kubesup.dev/inject' :
          variables.tooLarge ?
            'the Pod is too large for the policy; use fewer mounts, ConfigMap items or annotations' :
          variables.description.matches(r'[^\n\P{Cc}]|[\x{2028}\x{2029}\x{FFFE}\x{FFFF}]') ?
            'a mount or the readiness probe contains a control character; remove that character' : ''
      # A validating policy sees a Pod after the mutation, and a workload without it.
      - name: supervised
        expression: >-
          request.kind.kind != 'Pod' ? variables.obstacle == '' :
          variables.index >= 0 && '--injected=/kubesup-inject' in variables.command
      - name: supervisedCanary
        expression: "variables.supervised && variables.canary"
      - name: deliversEdits
        expression: "variables.supervised && variables.reloads && variables.hasFiles"

      # The additions. `$$` prevents expansion by the kubelet. CEL requires dyn() in a map with several value types.
      - name: containerPath
        expression: "'/spec/containers/' + string(variables.index)"
      - name: newCommand
        expression: >-
          ['/kubesup-image/bin/kubesup', 'run', '--injected=/kubesup-inject', '--root=/kubesup'] +
          (variables.command.size() > 0 ? [] : ['--entrypoint=' + variables.entrypoint.replace('$', '$$')]) +
          ['--'] + variables.command
      # A source has the whole ConfigMap, so that its revision is the same as the one from the API server.
      - name: newVolumes
        expression: >-
          [{'name': dyn('kubesup'), 'emptyDir': dyn({'medium': 'Memory'})},
          {'name': dyn('kubesup-image'), 'image': dyn({'reference': variables.image, 'pullPolicy': 'IfNotPresent'})},
          {'name': dyn('kubesup-pod'), 'downwardAPI': dyn({'items': ['name', 'namespace', 'uid', 'labels', 'annotations']
          .map(field, {'path': dyn(field), 'fieldRef': dyn({'fieldPath': 'metadata.' + field})})})}] +
          variables.configMaps.transformList(n, c,
          {'name': dyn('kubesup-source-' + string(n)), 'configMap': dyn({'name': c.name, ?'optional': c.?optional})})
      - name: newMounts
        expression: >-
          ([['kubesup', '/kubesup'], ['kubesup-image', '/kubesup-image'], ['kubesup-pod', '/kubesup-inject/pod']] +
          variables.managed.transformList(n, i, ['kubesup-source-' + string(n), '/kubesup-inject/source-' + string(n)]))
          .map(m, {'name': dyn(m[0]), 'mountPath': dyn(m[1]), 'readOnly': dyn(m[0] != 'kubesup')})
    mutations:
      # The API server applies one patch completely or not at all. With several, an error would leave a partial result.
      - patchType: JSONPatch
        jsonPatch:
          expression: >-
            variables.obstacle != '' ? [] :
            (has(object.metadata.annotations) ? [] : [JSONPatch{op: 'add', path: '/metadata/annotations', value: {}}]) +
            (variables.volumes.size() > 0 ? [] : [JSONPatch{op: 'add', path: '/spec/volumes', value: []}]) +
            (variables.mounts.size() > 0 ? [] :
              [JSONPatch{op: 'add', path: variables.containerPath + '/volumeMounts', value: []}]) +
            (variables.envNames.size() > 0 ? [] : [JSONPatch{op: 'add', path: variables.containerPath + '/env', value: []}]) +
            [JSONPatch{op: 'add', path: '/metadata/annotations/inject.kubesup.dev~1container', value: variables.description},
            JSONPatch{op: 'add', path: variables.containerPath + '/command', value: variables.newCommand},
            JSONPatch{op: 'add', path: variables.containerPath + '/env/-',
              value: {'name': dyn('KUBESUP_POD_IP'), 'valueFrom': dyn({'fieldRef': {'fieldPath': 'status.podIP'}})}}] +
            variables.newVolumes.map(v, JSONPatch{op: 'add', path: '/spec/volumes/-', value: v}) +
            variables.newMounts.map(m, JSONPatch{op: 'add', path: variables.containerPath + '/volumeMounts/-', value: m}) +
            variables.managed.transformList(n, i, JSONPatch{
              op: 'replace', path: variables.containerPath + '/volumeMounts/' + string(i),
              value: {'name': dyn('kubesup'), 'subPath': dyn('mount-' + string(n)),
                'mountPath': dyn(variables.mounts[i].mountPath), 'readOnly': dyn(variables.readOnly[n])}}) +
            (!variables.addsKill ? [] : [JSONPatch{
              op: 'add', path: variables.containerPath + '/securityContext/capabilities/add/-', value: 'KILL'}]) +
            (!variables.extendsLiveness ? [] : [JSONPatch{
              op: 'add', path: variables.containerPath + '/livenessProbe/failureThreshold', value: variables.livenessThreshold}]) +
            (!variables.replacesProbe ? [] : [JSONPatch{
              op: 'add', path: variables.containerPath + '/readinessProbe',
              value: {'httpGet': dyn({'path': dyn('/readyz'), 'port': dyn(variables.port)}),
                'periodSeconds': dyn(1), 'timeoutSeconds': dyn(3), 'failureThreshold': dyn(2)}}])

- apiVersion: admissionregistration.k8s.io/v1
  kind: MutatingAdmissionPolicyBinding
  metadata:
    name: kubesup-inject
  spec:
    policyName: kubesup-inject
    matchResources: &namespaces
      # A label and an annotation can replace a container's command, so skip the namespaces with privileged Pods.
      namespaceSelector: {matchExpressions: [{key: kubernetes.io/metadata.name, operator: NotIn, values: [kube-system, kube-public, kube-node-lease]}]}

# Removes the annotations in kubesup.dev/remove-annotations from a Pod template, if kubesup delivers the edits instead.
# Do not match ReplicaSets. If a ReplicaSet differs from its Deployment, the controller keeps creating new ones.
- apiVersion: admissionregistration.k8s.io/v1
  kind: MutatingAdmissionPolicy
  metadata:
    name: kubesup-remove-annotations
  spec:
    failurePolicy: Ignore
    reinvocationPolicy: IfNeeded
    matchConstraints:
      resourceRules:
        - {apiGroups: [apps], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [deployments, statefulsets, daemonsets]}
    matchConditions:
      - name: requested
        expression: >-
          object.spec.template.?metadata.?labels[?'kubesup.dev/inject'].orValue('false') != 'false' &&
          object.spec.template.?metadata.?annotations[?'kubesup.dev/remove-annotations'].hasValue()
    variables: *variables
    mutations:
      # Keep the annotations on which the injection depends.
      - patchType: JSONPatch
        jsonPatch:
          expression: >-
            !variables.deliversEdits ? [] :
            variables.annotations.filter(key, key in variables.removals && !key.contains('kubesup.dev/') &&
            key != 'kubectl.kubernetes.io/default-container')
            .map(key, JSONPatch{op: 'remove', path: '/spec/template/metadata/annotations/' + jsonpatch.escapeKey(key)})

- apiVersion: admissionregistration.k8s.io/v1
  kind: MutatingAdmissionPolicyBinding
  metadata:
    name: kubesup-remove-annotations
  spec:
    policyName: kubesup-remove-annotations
    matchResources: *namespaces

# Warns if the policies above will not do what the label and the annotations request. A mutating policy cannot warn. This
# policy also matches workloads, because users do not see the warnings for Pods that a controller creates.
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicy
  metadata:
    name: kubesup-inject
  spec:
    failurePolicy: Ignore
    matchConstraints:
      resourceRules:
        - {apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}
        - {apiGroups: [apps], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [deployments, statefulsets, daemonsets]}
        - {apiGroups: [batch], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [jobs, cronjobs]}
    matchConditions:
      - name: labeled
        expression: >-
          dyn(object).spec.?jobTemplate.orValue(dyn(object)).spec.?template.?metadata.?labels[?'kubesup.dev/inject']
          .orValue(object.metadata.?labels[?'kubesup.dev/inject'].orValue('false')) != 'false'
    variables: *variables
    validations:
      # Another injector can add a second container after the mutation.
      - expression: >-
          variables.supervised ||
          request.kind.kind == 'Pod' && variables.name == '' && 'inject.kubesup.dev/container' in variables.annotations
        messageExpression: >-
          'kubesup is not injected: ' + (variables.obstacle != '' ? variables.obstacle :
          'the MutatingAdmissionPolicy kubesup-inject did not change the Pod; install the policies again')
        message: "kubesup is not injected: the label kubesup.dev/inject selects no usable container; set it to a container name"
      - expression: "!variables.supervised || variables.reloads"
        messageExpression: >-
          'kubesup does not reload the program: the annotation kubesup.dev/reconfigure is ' +
          (variables.reconfigure == '' ? 'missing' : 'invalid') +
          '; set it to signal:HUP, http://:PORT/PATH, exec:COMMAND, restart or none'
      - expression: "!variables.supervised || variables.hasFiles"
        messageExpression: >-
          'kubesup has no files to manage or watch in container ' + variables.name +
          '; mount a ConfigMap or Secret as a directory, or set the annotation kubesup.dev/watch'
      - expression: "!variables.supervised || variables.watchIsValid"
        message: "kubesup ignores the annotation kubesup.dev/watch: each path must be absolute and must not overlap /kubesup"
      - expression: "!variables.supervised || variables.subPaths.size() == 0"
        messageExpression: >-
          'edits do not reach the subPath mount ' + strings.quote(variables.subPaths[0]) +
          (variables.subPaths.size() == 1 ? '' : ' and %d more'.format([variables.subPaths.size() - 1])) +
          '; mount the volume as a directory, or restart the Pods after an edit'
      - expression: >-
          !variables.supervised || !variables.mounts.exists(i, m, variables.treatments[i] == 'watched' &&
          has(variables.volumes[m.name].configMap))
        message: >-
          kubesup cannot roll back a ConfigMap whose mount path occurs in the postStart hook; move the hook's files to
          their own ConfigMap and directory
      - expression: "!variables.supervised || variables.settings.rollout in ['', 'canary', 'parallel']"
        message: "the canary is off: the annotation kubesup.dev/rollout is invalid; set it to canary or parallel"
      - expression: "!variables.supervised || variables.canary || variables.reconfigure != 'restart'"
        message: >-
          an edit can restart every replica at the same time, because kubesup.dev/reconfigure is restart; set
          kubesup.dev/rollout to canary
      - expression: "!variables.supervised || variables.canary || variables.removals.size() == 0"
        message: >-
          with kubesup.dev/remove-annotations, a bad edit reaches every replica, and new Pods start with it; set
          kubesup.dev/rollout to canary
      - expression: >-
          request.kind.kind == 'Pod' || !variables.deliversEdits ||
          !variables.annotations.exists(key, key.matches('(?i)checksum'))
        messageExpression: >-
          'an edit still replaces the Pods if it changes the annotation ' +
          variables.annotations.filter(key, key.matches('(?i)checksum')).map(key, string(key)).sort().join(' or ') +
          (variables.canary ?
          '; if a checksum covers only mounted directories, add its name to kubesup.dev/remove-annotations' :
          '; the old Pods now load the edit too, even if it stalls the update, so set kubesup.dev/rollout to canary')
      - expression: "!variables.supervisedCanary || request.kind.kind != 'Pod' || variables.workload != ''"
        message: "the canary is off: no workload owns the Pod; use a Deployment, StatefulSet or DaemonSet"
      - expression: >-
          !variables.supervisedCanary || variables.pod.spec.?automountServiceAccountToken.orValue(true) ||
          '/var/run/secrets/kubernetes.io/serviceaccount' in variables.paths
        message: "the canary is off: the Pod has no service account token; set automountServiceAccountToken to true"
      - expression: "!variables.supervisedCanary || !has(variables.container.readinessProbe) || variables.runsProbe"
        message: >-
          the canary cannot drain: kubesup cannot run a readiness probe with gRPC, a DNS name or an unknown port name;
          use an httpGet, tcpSocket or exec probe of the container
      - expression: "!variables.supervisedCanary || variables.port > 0"
        message: >-
          the canary cannot drain: the kubelet cannot probe kubesup; set the annotation kubesup.dev/listen-http to a
          port, and remove KUBESUP_LISTEN_HTTP and the settings key, certs and ca-certs
      - expression: >-
          !variables.supervisedCanary || variables.runsProbe || variables.hasHooks ||
          variables.settings['health-check'] != '' || 'KUBESUP_HEALTH_CHECK' in variables.envNames
        message: >-
          the canary has no health check, so it accepts an edit that breaks the running program; add a readiness probe or
          the annotation kubesup.dev/health-check
      - expression: >-
          !variables.supervisedCanary || !variables.pod.spec.?hostNetwork.orValue(false) || variables.port == 0 ||
          variables.settings['listen-http'] != ''
        message: >-
          with hostNetwork, kubesup opens port 9631 on the node; set the annotation kubesup.dev/listen-http to a port
          that is free on every node
      - expression: >-
          !variables.supervisedCanary ||
          ![dyn(variables.pod.spec.containers), dyn(variables.pod.spec.?initContainers.orValue([]))].exists(group,
          group.exists(c, c.?ports.orValue([]).exists(p,
          p.containerPort == variables.port && p.protocol == 'TCP' && p.?name.orValue('') != 'kubesup')))
        messageExpression: >-
          'kubesup and a container both use port ' + string(variables.port) +
          '; set the annotation kubesup.dev/listen-http to a free port, or name the port kubesup if it is for kubesup'

- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicyBinding
  metadata:
    name: kubesup-inject
  spec:
    policyName: kubesup-inject
    validationActions: [Warn]
    matchResources: *namespaces
