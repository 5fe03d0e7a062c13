# shellcheck shell=bash disable=SC2154 # image.sh sets `source`.
# The layout follows the Dockerfile for version 17 in the repository docker-library/postgres.
unpack "$(apt-cache depends postgresql | grep -m1 -oE 'postgresql-[0-9]+$')" gosu
add_user postgres 999 /var/lib/postgresql
rm -rf usr/lib/*/lib{LLVM,z3}* usr/lib/postgresql/*/lib/{bitcode,llvmjit*}
for program in usr/lib/postgresql/*/bin/*; do ln -s "/$program" usr/local/bin; done
install -d -o 999 -g 999 -m 1777 var/lib/postgresql{,/data} run/postgresql
mkdir -p etc/postgresql
install "$source/entrypoint.sh" usr/local/bin/docker-entrypoint.sh
