# shellcheck shell=bash disable=SC2034,SC2154 # image.sh sets `here`, and reads `repository`.
# The layout follows the Dockerfile in the repository coredns/coredns. The image has no shell.
repository=coredns/coredns
tools=$here/../../tools
install "$("$tools/go-build.sh" coredns "$tools/coredns" github.com/coredns/coredns "" "skip make test-node" coredns=.)/coredns" coredns
