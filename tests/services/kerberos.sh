#!/usr/bin/env bash
# An MIT Kerberos KDC for the realm WEIR.TEST, with the principals kafka/localhost and alice.
# Env: KERBEROS_PORT (8888), KERBEROS_FILES: the directory that receives krb5.conf, broker.keytab and alice.keytab.
NAME=kerberos; . "$(dirname "$0")/common.sh"
PORT="${KERBEROS_PORT:-8888}"; REALM=WEIR.TEST; PATH="$PATH:/usr/sbin"
DIR="$WEIR_CACHE/debian-krb5"
svc_install() {
  command -v krb5kdc >/dev/null && command -v kadmin.local >/dev/null && return
  once "$DIR" debian_packages "krb5-kdc krb5-admin-server"
}
svc_run() {
  PATH="$PATH:$DIR/usr/sbin"; use_libraries "$DIR"
  local modules; modules=$(ls -d {,"$DIR"}/usr/lib/*/krb5/plugins/kdb 2>/dev/null | tail -1) || true
  local files=${KERBEROS_FILES:-$DATA}
  export KRB5_CONFIG="$files/krb5.conf" KRB5_KDC_PROFILE="$DATA/kdc.conf"
  cat > "$KRB5_CONFIG" <<P
[libdefaults]
default_realm = $REALM
dns_canonicalize_hostname = false
dns_lookup_kdc = false
dns_lookup_realm = false
qualify_shortname = ""
rdns = false
udp_preference_limit = 1
[realms]
$REALM = {
  kdc = 127.0.0.1:$PORT
}
P
  cat > "$KRB5_KDC_PROFILE" <<P
[kdcdefaults]
kdc_listen = 127.0.0.1:$PORT
kdc_tcp_listen = 127.0.0.1:$PORT
[realms]
$REALM = {
  database_name = $DATA/principals
  key_stash_file = $DATA/stash
}
[dbmodules]
db_module_dir = $modules
[logging]
kdc = STDERR
P
  if [ ! -e "$DATA/principals" ]; then
    kdb5_util create -s -P master-secret
    for entry in kafka/localhost:broker alice:alice; do
      kadmin.local -p admin add_principal -randkey "${entry%:*}"
      kadmin.local -p admin ktadd -k "$files/${entry#*:}.keytab" "${entry%:*}"
    done
  fi
  exec krb5kdc -n
}
svc_ready() { port_open "$PORT"; }
weir_main "$@"
