:concurrency: 10
:queues:
  - [
  "critical",
  3
]
  - [
  "default",
  1
]
# printed as they are: [[critical, 3], [default, 1]] [object] "" 0 ""
