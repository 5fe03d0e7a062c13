groups:
  - name: plan
    rules:
      - alert: Down
        expr: up == 0
        for: 5m
        labels:
          severity: page
        annotations:
          summary: '{{ $labels.instance }} is down'
# In text braces are written {{ so }}.
