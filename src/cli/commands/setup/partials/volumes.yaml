        # kubesup's files can contain Secrets, so they stay in memory. The program's data/ and var/ are on the disk.
        - {name: kubesup, emptyDir: {medium: Memory}}
        - {name: kubesup-disk, emptyDir: {}}
        - {name: kubesup-binary, emptyDir: {}}
{{#if (eq token "root")}}
        # Only root can read this token. With it, an unprivileged worker could forge the values of a root process.
        # An fsGroup can also read it, so do not set that to a group of the workers.
        - name: {{prefix}}token
          projected:
            defaultMode: 0400
            sources:
              - serviceAccountToken: {path: token, expirationSeconds: 3607}
              - configMap:
                  name: kube-root-ca.crt
                  items: [{key: ca.crt, path: ca.crt, mode: 0444}]
              - downwardAPI:
                  items: [{path: namespace, mode: 0444, fieldRef: {apiVersion: v1, fieldPath: metadata.namespace} }]
{{/if}}
{{#if (eq token "private")}}
        - name: {{prefix}}token
          projected:
            sources:
              - serviceAccountToken: {path: token, expirationSeconds: 3607}
        # The standard files of a service account, without the token.
        - name: {{prefix}}service-account
          projected:
            sources:
              - configMap: {name: kube-root-ca.crt, items: [{key: ca.crt, path: ca.crt}]}
              - downwardAPI:
                  items: [{path: namespace, fieldRef: {apiVersion: v1, fieldPath: metadata.namespace} }]
{{/if}}
