            - {name: kubesup, mountPath: /kubesup}
            - {name: kubesup-binary, mountPath: /kubesup/kubesup, subPath: kubesup, readOnly: true}
            - {name: kubesup-disk, mountPath: /kubesup/disk}
{{#if (eq token "root")}}
            - {name: {{prefix}}token, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
{{/if}}
{{#if (eq token "private")}}
            # Only kubesup can read the token. Delete both mounts if the program calls the API server itself, or if it
            # writes its log to /proc/1/fd. Other containers get the standard token.
            - {name: {{prefix}}token, mountPath: /kubesup-token, readOnly: true}
            - {name: {{prefix}}service-account, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
{{/if}}
