# Adapts the injection policy to the beta API of Kubernetes 1.34 and 1.35, for the tests.
/^- apiVersion: admissionregistration/ {
  N
  /kind: MutatingAdmissionPolicy/ s|/v1|/v1beta1|
}
