{{> state-name}}
{{#each live_directories}}
---
# kubesup.dev/files is a list, in which kustomize does not update names. Put the new name of the ConfigMap for
# {{path}}/ at its position in the list.
{{#if subdirectory}}
# A temporary annotation holds the whole entry, NAME=DIRECTORY, while the name is replaced.
apiVersion: builtin
kind: PatchTransformer
metadata: {name: {{@root.name}}-{{suffix}}-add-entry}
target: {kind: ConfigMap, name: {{@root.name}}-{{suffix~}} }
patch: '{kind: ConfigMap, metadata: {name: any, annotations: {entry: NAME={{subdirectory~}} } } }'
---
{{/if}}
apiVersion: builtin
kind: ReplacementTransformer
metadata: {name: {{@root.name}}-{{suffix~}} }
replacements:
{{#if subdirectory}}
  - source: {kind: ConfigMap, name: {{@root.name}}-{{suffix~}} }
    targets:
      - select: {kind: ConfigMap, name: {{@root.name}}-{{suffix~}} }
        fieldPaths: [metadata.annotations.entry]
        options: {delimiter: "=", index: 0}
  - source: {kind: ConfigMap, name: {{@root.name}}-{{suffix}}, fieldPath: metadata.annotations.entry}
{{else}}
  - source: {kind: ConfigMap, name: {{@root.name}}-{{suffix~}} }
{{/if}}
    targets:
      - select: {kind: {{@root.kind}}, name: {{@root.yaml_name~}} }
        fieldPaths: ["spec.template.metadata.annotations.[kubesup.dev/files]"]
        options: {delimiter: ",", index: {{@index~}} }
{{#if subdirectory}}
---
apiVersion: builtin
kind: PatchTransformer
metadata: {name: {{@root.name}}-{{suffix}}-remove-entry}
target: {kind: ConfigMap, name: {{@root.name}}-{{suffix~}} }
patch: '[{"op": "remove", "path": "/metadata/annotations/entry"}]'
{{/if}}
{{/each}}
