# A kustomization with a namePrefix or a nameSuffix needs this directory in its transformers.
# `kubesup adopt -k OVERLAY` adds it.
resources:
  - transformers.yaml
