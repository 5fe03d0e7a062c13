module kubesup.dev/kubesup/tests/tools/monitoring/operator

go 1.27.0

require github.com/prometheus-operator/prometheus-operator v0.96.0
