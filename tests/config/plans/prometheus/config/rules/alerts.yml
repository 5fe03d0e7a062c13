groups:
  - name: plan
    rules:
{{indent 6 (toYaml cfg.alerts)~}}
# In text braces are written \{{ so }}.
