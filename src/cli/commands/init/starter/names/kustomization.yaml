# An overlay with a namePrefix or a nameSuffix needs this directory: `transformers: [../{{name}}/names]`.
resources:
  - transformers.yaml
