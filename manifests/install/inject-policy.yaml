# Adds kubesup to each new Pod that has the label kubesup.dev/inject. Requires Kubernetes 1.36 and a container runtime
# that supports image volumes (containerd 2.1). You need cluster administrator permissions to install the policies. See
# docs/how-to/add-kubesup-to-a-chart.md.
#
# To use another kubesup image, edit the `image` variable. To select other namespaces, edit `namespaceSelector`.
#
# The two policies are in one List, so that they can share their variables through a YAML anchor. The API server
# evaluates a variable only if a policy uses it. src/manifests implements the same mutation for `kubesup inject`.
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
      - name: containers
        expression: "dyn(variables.pod.spec.containers) + dyn(variables.pod.spec.?initContainers.orValue([]))"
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
      - name: checksums
        expression: "variables.annotations.filter(key, key.matches('(?i)checksum')).map(key, string(key))"
      # The environment takes precedence over an annotation.
      - name: settings
        expression: >-
          ['reconfigure', 'hooks', 'package', 'watch', 'rollout', 'listen-http']
          .transformMapEntry(i, key, {key:
          optional.of(variables.envNames.lastIndexOf('KUBESUP_' + key.upperAscii().replace('-', '_')))
          .optMap(n, n >= 0 ? string(variables.container.env[n].?value.orValue('')) :
          string(variables.annotations[?(variables.name + '.kubesup.dev/' + key)]
          .orValue(variables.annotations[?('kubesup.dev/' + key)].orValue('')))).value().trim()})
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
      - name: reconfigure
        expression: "variables.settings.reconfigure"
      # `restart` is not a reload, because only the kubelet restarts a labeled program.
      - name: reloads
        expression: >-
          variables.reconfigure == '' ? variables.hasHooks :
          variables.reconfigure.matches(r'^(none|signal:\s*' + variables.signalPattern +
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
      - name: watchSetting
        expression: "variables.settings.watch.split(',').map(path, path.trim()).filter(path, path != '')"
      - name: watchIsValid
        expression: "variables.watchSetting.all(path, path.startsWith('/') && !path.matches('^/+(kubesup(/.*)?)?$'))"
      - name: listedPaths
        expression: "variables.watchSetting.filter(path, variables.watchIsValid).map(path, path.find('(?s)^.*[^/]'))"
      # The treatment of each mount. The kubelet never updates a subPath mount. A postStart hook runs before kubesup has
      # written the managed files. A token would cause a reload at each rotation. The watch setting cannot express a
      # comma or a relative path. The sources of `projected: {}` are null.
      - name: treatments
        expression: >-
          variables.mounts.transformList(i, m, variables.volumes[?m.name].optMap(v,
          !has(v.configMap) && !has(v.secret) && !has(v.projected) ? 'other' :
          m.?subPath.orValue('') != '' || m.?subPathExpr.orValue('') != '' ? 'subPath' :
          has(v.configMap) && m.mountPath.startsWith('/') && !(variables.paths[i] in variables.listedPaths) &&
          !variables.postStart.contains(variables.paths[i]) ? 'managed' :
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
      - name: hasFiles
        expression: "variables.managed.size() + variables.watched.size() + variables.listedPaths.size() > 0"

      # Without KILL, kubesup cannot forward a signal to a program that has switched users. SETUID already lets a process
      # become any user and signal that user's processes, so the container gains no privilege.
      - name: capabilities
        expression: >-
          ['add', 'drop'].transformMapEntry(i, list, {list: variables.container.?securityContext.?capabilities
          .optFlatMap(c, list == 'add' ? c.?add : c.?drop).orValue([]).map(name, string(name).upperAscii())})
      - name: addsKill
        expression: >-
          'ALL' in variables.capabilities.drop && 'SETUID' in variables.capabilities.add &&
          !('KILL' in variables.capabilities.add)
      # Without privilege escalation, a program gets a file capability only if the process that starts it has that
      # capability. The container runtime has it, and a non-root kubesup does not. -1 is the image's user.
      - name: user
        expression: >-
          int(variables.container.?securityContext.?runAsUser
          .orValue(variables.pod.spec.?securityContext.?runAsUser.orValue(-1)))
      - name: losesLowPort
        expression: >-
          !variables.container.?securityContext.?allowPrivilegeEscalation.orValue(true) &&
          ('NET_BIND_SERVICE' in variables.capabilities.add ? variables.user != 0 :
          variables.user > 0 && !('ALL' in variables.capabilities.drop)) &&
          variables.container.?ports.orValue([]).exists(p, p.containerPort < 1024) &&
          !variables.pod.spec.?securityContext.?sysctls.orValue([]).exists(s, s.name == 'net.ipv4.ip_unprivileged_port_start')

      # The description of the original container. src/settings/injection.rs defines its fields. The kubelet does not
      # expand the YAML escape for `$`.
      - name: mountsYaml
        expression: >-
          variables.configMaps.transformList(n, c,
          '{mountPath: %s, configMap: {name: %s, optional: %s, defaultMode: %d, items: [%s]}}'.format([
          strings.quote(variables.mounts[variables.managed[n]].mountPath), strings.quote(c.name),
          c.?optional.orValue(false), c.?defaultMode.orValue(420),
          c.?items.orValue([]).map(item, '{key: %s, path: %s%s}'.format([strings.quote(item.key), strings.quote(item.path),
          has(item.mode) ? ', mode: ' + string(item.mode) : ''])).join(', ')])).join(', ')
      - name: gracePeriod
        expression: "[[int(variables.pod.spec.?terminationGracePeriodSeconds.orValue(30)), 0].max(), 4294967295].min()"
      - name: description
        expression: >-
          ['name: ' + strings.quote(variables.name),
          variables.workload == '' ? '' : 'workload: ' + strings.quote(variables.workload),
          'terminationGracePeriodSeconds: ' + string(variables.gracePeriod),
          variables.container.?tty.orValue(false) ? 'tty: true' : '',
          'mounts: [%s]'.format([variables.mountsYaml]),
          'watch: [%s]'.format([variables.watched.map(path, strings.quote(path)).join(', ')])]
          .filter(line, line != '').join('\n').replace('$', r'\x24')

      # The decision. A conflict also prevents a second injection.
      - name: conflicts
        expression: >-
          (variables.volumes.map(name, name) +
          dyn(object).spec.?volumeClaimTemplates.orValue([]).map(claim, string(claim.metadata.name)))
          .filter(name, name.matches('^kubesup(-image|-pod|-source-.*)?$')) +
          (variables.paths + variables.container.?volumeDevices.orValue([]).map(d, string(d.devicePath)))
          .filter(path, path.matches('^/*kubesup(-image|-inject)?(/|$)'))
      # The first three limits keep each expression under the CEL cost limit. Linux limits a variable to 128 KiB.
      - name: tooLarge
        expression: >-
          variables.mounts.size() > 1000 || variables.managed.size() * variables.pathLines.size() > 5000000 ||
          variables.configMaps.map(c, c.?items.orValue([]).size()).sum() > 5000 ||
          bytes(variables.description).size() > 100000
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
            'the Pod is too large for the policy; use fewer mounts or ConfigMap items' :
          variables.description.matches(r'[^\n\P{Cc}]|[\x{2028}\x{2029}\x{FFFE}\x{FFFF}]') ?
            'a mount contains a control character; remove that character' : ''
      # A validating policy sees a Pod after the mutation, and a workload without it.
      - name: supervised
        expression: >-
          request.kind.kind != 'Pod' ? variables.obstacle == '' :
          variables.index >= 0 && '--injected=/kubesup-inject' in variables.command
      - name: supervisedCanary
        expression: "variables.supervised && variables.canary"
      - name: supervisedReload
        expression: "variables.supervised && variables.reloads"
      # The reason why the canary is off, or an empty string.
      - name: canaryObstacle
        expression: >-
          variables.workload == '' ? 'the Pod needs a Deployment, StatefulSet or DaemonSet as its owner' :
          !variables.pod.spec.?automountServiceAccountToken.orValue(true) &&
          !('/var/run/secrets/kubernetes.io/serviceaccount' in variables.paths) ?
            'the Pod has no service account token; set automountServiceAccountToken to true' : ''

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
            (variables.volumes.size() > 0 ? [] : [JSONPatch{op: 'add', path: '/spec/volumes', value: []}]) +
            (variables.mounts.size() > 0 ? [] :
              [JSONPatch{op: 'add', path: variables.containerPath + '/volumeMounts', value: []}]) +
            (variables.envNames.size() > 0 ? [] : [JSONPatch{op: 'add', path: variables.containerPath + '/env', value: []}]) +
            [JSONPatch{op: 'add', path: variables.containerPath + '/command', value: variables.newCommand},
            JSONPatch{op: 'add', path: variables.containerPath + '/env/-',
              value: {'name': 'KUBESUP_INJECTION', 'value': variables.description}},
            JSONPatch{op: 'add', path: variables.containerPath + '/env/-',
              value: {'name': dyn('KUBESUP_POD_IP'), 'valueFrom': dyn({'fieldRef': {'fieldPath': 'status.podIP'}})}}] +
            variables.newVolumes.map(v, JSONPatch{op: 'add', path: '/spec/volumes/-', value: v}) +
            variables.newMounts.map(m, JSONPatch{op: 'add', path: variables.containerPath + '/volumeMounts/-', value: m}) +
            variables.managed.transformList(n, i, JSONPatch{
              op: 'replace', path: variables.containerPath + '/volumeMounts/' + string(i),
              value: {'name': dyn('kubesup'), 'subPath': dyn('mount-' + string(n)),
                'mountPath': dyn(variables.mounts[i].mountPath), 'readOnly': dyn(variables.readOnly[n])}}) +
            (!variables.addsKill ? [] : [JSONPatch{
              op: 'add', path: variables.containerPath + '/securityContext/capabilities/add/-', value: 'KILL'}])

- apiVersion: admissionregistration.k8s.io/v1
  kind: MutatingAdmissionPolicyBinding
  metadata:
    name: kubesup-inject
  spec:
    policyName: kubesup-inject
    matchResources: &namespaces
      # A label and an annotation can replace a container's command, so skip the namespaces with privileged Pods.
      namespaceSelector: {matchExpressions: [{key: kubernetes.io/metadata.name, operator: NotIn, values: [kube-system, kube-public, kube-node-lease]}]}

# Warns if the policy above will not do what the label and the annotations request. A mutating policy cannot warn. This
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
        # The most common owner under which the canary is off.
        - {apiGroups: [argoproj.io], apiVersions: [v1alpha1], operations: [CREATE, UPDATE], resources: [rollouts]}
    matchConditions:
      - name: labeled
        expression: >-
          dyn(object).spec.?jobTemplate.orValue(dyn(object)).spec.?template.?metadata.?labels[?'kubesup.dev/inject']
          .orValue(object.metadata.?labels[?'kubesup.dev/inject'].orValue('false')) != 'false'
      # `kubesup inject` has already changed such a template, and has printed its own warnings.
      - name: not-injected
        expression: >-
          !dyn(object).spec.?template.?spec.?containers.orValue([])
          .exists(c, '--injected=/kubesup-inject' in c.?command.orValue([]))
    variables: *variables
    validations:
      # Another injector can add a second container after the mutation.
      - expression: >-
          variables.supervised ||
          request.kind.kind == 'Pod' && variables.name == '' && 'kubesup-pod' in variables.volumes
        messageExpression: >-
          'kubesup is not injected: ' + (variables.obstacle != '' ? variables.obstacle :
          'the MutatingAdmissionPolicy kubesup-inject did not change the Pod; install the policies again')
        message: "kubesup is not injected: the label kubesup.dev/inject selects no usable container; set it to a container name"
      - expression: "!variables.supervised || !variables.losesLowPort"
        message: >-
          with kubesup and without allowPrivilegeEscalation, a non-root program cannot use a file capability to bind a port
          below 1024; set the Pod's sysctl net.ipv4.ip_unprivileged_port_start to 0, or with hostNetwork, set
          allowPrivilegeEscalation to true
      - expression: >-
          !variables.supervised || variables.settings['listen-http'] != '' ||
          !variables.pod.spec.?hostNetwork.orValue(false) && !variables.containers.exists(c, c.?ports.orValue([]).exists(p,
          p.containerPort == 9631 && p.?protocol.orValue('TCP') == 'TCP' && p.?name.orValue('') != 'kubesup'))
        messageExpression: >-
          'kubesup opens port 9631, which ' +
          (variables.pod.spec.?hostNetwork.orValue(false) ? 'hostNetwork puts on the node' : 'a container also uses') +
          '; set the annotation kubesup.dev/listen-http to a free port'
      - expression: "!variables.supervised || variables.watchIsValid"
        message: "kubesup ignores the annotation kubesup.dev/watch: each path must be absolute and must not overlap /kubesup"
      - expression: "!variables.supervised || variables.settings.rollout in ['', 'canary', 'parallel']"
        message: "the canary is off: the annotation kubesup.dev/rollout is invalid; set it to canary or parallel"
      - expression: "!variables.supervisedCanary || variables.canaryObstacle == ''"
        messageExpression: "'the canary is off: ' + variables.canaryObstacle"
      - expression: "!variables.supervised || variables.reloads || variables.canary && variables.reconfigure == ''"
        messageExpression: >-
          variables.reconfigure == '' ?
            'kubesup neither protects nor reloads the program; set the annotation kubesup.dev/rollout to canary' :
          variables.reconfigure == 'restart' ?
            'kubesup does not restart a labeled program; remove kubesup.dev/reconfigure, and keep the checksum annotation' :
          'kubesup does not reload the program: the annotation kubesup.dev/reconfigure is invalid; ' +
          'set it to signal:HUP, http://:PORT/PATH, exec:COMMAND or none'
      - expression: "!variables.supervisedCanary || has(variables.container.readinessProbe)"
        message: >-
          the container has no readiness probe, so it receives requests while kubesup waits for the API server, and a
          broken program counts as ready; add a readiness probe

      # The remaining warnings concern a reload in place.
      - expression: "!variables.supervisedReload || variables.hasFiles"
        messageExpression: >-
          'kubesup has no files to manage or watch in container ' + variables.name +
          '; mount a ConfigMap or Secret as a directory, or set the annotation kubesup.dev/watch'
      - expression: "!variables.supervisedReload || variables.checksums.size() > 0 || variables.subPaths.size() == 0"
        messageExpression: >-
          'edits do not reach the subPath mount ' + strings.quote(variables.subPaths[0]) +
          (variables.subPaths.size() == 1 ? '' : ' and %d more'.format([variables.subPaths.size() - 1])) +
          '; mount the volume as a directory, or restart the Pods after an edit'
      - expression: >-
          !variables.supervisedReload || variables.canary || request.kind.kind == 'Pod' ||
          variables.checksums.size() == 0
        messageExpression: >-
          'the old Pods load an edit even if it stalls the rolling update that ' + variables.checksums.min() +
          ' starts; set the annotation kubesup.dev/rollout to canary'

- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicyBinding
  metadata:
    name: kubesup-inject
  spec:
    policyName: kubesup-inject
    validationActions: [Warn]
    matchResources: *namespaces
