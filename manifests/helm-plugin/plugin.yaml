# Makes the kubesup command in PATH a post-renderer for Helm 4, which accepts only plugins. Helm 3 needs no plugin. See
# docs/how-to/inject-without-the-policy.md.
apiVersion: v1
type: postrenderer/v1
name: kubesup
version: 0.1.0
runtime: subprocess
runtimeConfig:
  platformCommand:
    - command: kubesup
