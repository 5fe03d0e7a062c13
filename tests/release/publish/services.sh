# shellcheck shell=bash disable=SC2154 # tests.sh defines the variables.
# Provides a registry, GitHub's API and a signing identity on the node, which has no route to the real services.

certificate() { # NAME [FLAG...]
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$1" -keyout "$1.key" -out "$1.crt" "${@:2}"
}
issue() { certificate "$@" -CA ca.crt -CAkey ca.key -addext basicConstraints=CA:FALSE; } # NAME [FLAG...]
password_entry() { perl -e 'print "$ARGV[0]:", crypt($ARGV[1], q($2b$04$) . "." x 22), "\n"' "$@"; } # USER PASSWORD

start_services() {
  local hosts="$REGISTRY ghcr.io api.github.com" configuration=$NODE_WORK/conf/registries/$REGISTRY
  # The node has its own mount namespace.
  echo "127.0.0.1 localhost $hosts" >hosts
  mount --bind hosts /etc/hosts
  certificate ca
  issue server -addext "subjectAltName=DNS:${hosts// /,DNS:}"
  export SSL_CERT_FILE=$work/ca.crt CURL_CA_BUNDLE=$work/ca.crt
  install -D -t "$configuration" ca.crt

  password_entry "$REGISTRY_USERNAME" "$REGISTRY_PASSWORD" >passwords
  password_entry "$GITHUB_ACTOR" "$GH_TOKEN" >>passwords
  cat >registry.yaml <<CONFIG
version: 0.1
storage: {filesystem: {rootdirectory: '$work/storage'}}
auth: {htpasswd: {realm: test, path: '$work/passwords'}}
http: {addr: '127.0.0.1:5000'}
CONFIG
  reset_services
  # Both stop with the node.
  docker-registry serve registry.yaml &>"$NODE_WORK/logs/registry.log" &
  python3 "$root/tests/release/publish/server.py" &>"$NODE_WORK/logs/server.log" &
  await "the registry responds" 60 "curl https://$REGISTRY/v2/ | grep UNAUTHORIZED"
}

# Removes everything that was published.
reset_services() {
  rm -rf storage
  mkdir -p assets
  echo '[]' >releases.json
  echo required_reviewers >reviewers
  : >fault
}

# Makes cosign use a test key without any online service. The key's certificate has the identity that Sigstore would
# issue to the workflow, so the commands that verify a signature need no change.
create_signer() {
  local cosign issuer_extension=1.3.6.1.4.1.57264.1.8
  cosign=$(command -v cosign)
  export COSIGN_PASSWORD=
  issue signer -addext extendedKeyUsage=codeSigning \
    -addext "subjectAltName=URI:$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/$workflow@refs/tags/$GITHUB_REF_NAME" \
    -addext "$issuer_extension=ASN1:UTF8String:https://token.actions.githubusercontent.com"
  "$cosign" import-key-pair --key signer.key --output-key-prefix cosign
  "$cosign" trusted-root create --certificate-chain ca.crt --out trusted-root.json
  "$cosign" signing-config create --out no-services.json
  install -D /dev/stdin "$HOME/.local/bin/cosign" <<SCRIPT
#!/bin/sh
case \$1 in
  sign*) set -- "\$@" --key '$work/cosign.key' --certificate '$work/signer.crt' --signing-config '$work/no-services.json' ;;
  verify*) set -- "\$@" --insecure-ignore-tlog --insecure-ignore-sct ;;
esac
exec '$cosign' "\$@" --trusted-root '$work/trusted-root.json'
SCRIPT
}
