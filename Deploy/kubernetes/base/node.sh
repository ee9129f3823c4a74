#!/bin/sh
# The entry point of a pod of the StatefulSet. It runs a node and finds the other nodes by name. It adds the node to the
# cluster after a scale-up, and removes it on a scale-down. A restart must never add or remove a node.
#     node.sh run | leave (before the stop)
# A new pod may have no network for a while, so `run` contacts other nodes in the background.
# FOUNDERS is the number of pods that form the cluster at its very first start. It never changes after that.
set -eu
# As process 1, a shell ignores these signals unless it traps them.
trap 'exit 130' INT
trap 'exit 143' TERM

name=$(hostname)
domain=$(hostname --fqdn)
domain=${domain#*.}
set_name=${name%-*}
ordinal=${name##*-}
leaving=/var/lib/strata/leaving
data=/var/lib/strata/data
self=http${STRATA_TLS_CERTIFICATE:+s}://127.0.0.1:8080

say() { echo "node.sh: $*" >&2; }

# Prints the founders except this pod. A scale-down never removes a founder, so every node can rely on them.
peers() {
    other=0
    while [ "$other" -lt "$FOUNDERS" ]; do
        [ "$other" = "$ordinal" ] || echo "$set_name-$other.$domain"
        other=$((other + 1))
    done
}

# Prints the names of the two services and of this pod, in each form that the cluster's DNS resolves.
host_names() {
    service=${domain%%.*}
    zone=${domain#*.}
    for host in "$set_name" "$service" "$name.$service"; do
        printf '%s\n' "$host" "$host.${zone%%.*}" "$host.${zone%%.*}.svc" "$host.$zone"
    done
}

# Prints the name of the first peer that answers, and then its `cluster status`.
cluster() {
    for peer in $(peers); do
        if status=$(timeout 5 strata cluster status --endpoint "$peer:8080" 2>/dev/null); then
            printf '%s\n%s\n' "$peer" "$status"
            return
        fi
    done
    return 1
}

# A data folder has a cluster ID once its node is a member.
has_cluster_id() { grep -qs '"clusterID"' "$data/node/node.json"; }

# The request has no credentials, so it may accept any certificate.
answers() { curl --fail --silent --insecure --max-time 5 --output /dev/null "$self$1"; }

# `cluster status` prints a row for each member, with its name and then its address.
is_member() { echo "$1" | grep -q "^$name  *[^ ]*:9092 "; }

remove() {
    while status=$(cluster) && is_member "$status"; do
        strata cluster remove "$name" --endpoint "$(echo "$status" | head -n 1):8080" >&2 || true
        sleep 1
    done
    [ -n "$status" ]
}

# A founder joins only if it lost its volume and the others still form the cluster. If it can't ask them yet, it starts
# as a founder. The cluster then refuses it, the container restarts, and this function decides again.
must_join() {
    if has_cluster_id; then return 1; fi
    [ "$ordinal" -ge "$FOUNDERS" ] || { status=$(cluster) && ! is_member "$status"; }
}

run() {
    if [ -e "$leaving" ]; then
        # The set was scaled down, and up again later. The data on this volume belongs to the removed member.
        until remove; do say "waiting for a member to answer"; sleep 1; done
        rm -rf "$data" "$leaving"
    fi
    if must_join; then
        export STRATA_JOIN=true
        join &
    fi
    # In the mode `allow` the other nodes may not speak TLS yet.
    if [ "$ordinal" = 0 ] && [ -n "${ADMIN_PASSWORD_FILE:-}" ] && [ "${STRATA_TLS_MODE:-}" != allow ]; then
        keep_users &
    fi
    STRATA_PEERS=$(peers | sed 's/$/:9092/' | paste -s -d , -)
    STRATA_HOST_NAMES=$(host_names | paste -s -d , -)${STRATA_HOST_NAMES:+,$STRATA_HOST_NAMES}
    export STRATA_PEERS STRATA_HOST_NAMES STRATA_ID="$name" STRATA_ADVERTISE="$name.$domain" STRATA_DATA="$data"
    exec strata
}

# Adds the node to the cluster. Until then the pod is not ready, and the node logs what it waits for.
join() {
    until has_cluster_id; do
        if status=$(cluster) && echo "$status" | grep -q "^$name waits to be added"; then
            strata cluster add "$name" --endpoint "$(echo "$status" | head -n 1):8080" >&2 || true
        fi
        sleep 1
    done
}

as_admin() { strata users "$@" --user admin --password-file "$ADMIN_PASSWORD_FILE"; }
add_user() { as_admin list | grep -q "^$1 " || as_admin add "$1" --role "$2"; }

# Makes the administrator and the users of the certificates from make-secrets. Each step may be repeated.
make_users() {
    if [ -e "$data/bootstrap-token" ]; then
        strata users bootstrap admin --bootstrap-file "$data/bootstrap-token" \
            --new-password-file "$ADMIN_PASSWORD_FILE" || return
    fi
    as_admin set-role loadgen read:cluster 'read:key:*' 'write:key:*' 'read:topic:*' 'write:topic:*' \
        'manage:topic:*' 'read:group:*' 'write:group:*' 'manage:group:*' &&
        as_admin set-role membership read:cluster manage:cluster &&
        add_user prometheus monitor && add_user loadgen loadgen && add_user membership membership
}

# The user `membership` is made last, so all is done once it can sign in.
has_users() {
    curl --fail --silent --max-time 5 --cacert "$STRATA_CA_FILE" --cert "$STRATA_CERT_FILE" --key "$STRATA_KEY_FILE" \
        "$self/whoami" | grep -q '"membership"'
}

keep_users() {
    until answers /readyz; do sleep 1; done
    until has_users; do
        make_users >&2 || { say "the users are not made yet; check the Secret strata-admin"; sleep 5; }
        sleep 1
    done
}

# Removes the node only if a scale-down drops this pod's ordinal. A set that is stopped (0 pods), deleted or updated
# keeps its members.
leave() {
    account=/var/run/secrets/kubernetes.io/serviceaccount
    sets="apis/apps/v1/namespaces/$(cat "$account/namespace")/statefulsets"
    scale=$(curl --fail --silent --show-error --max-time 10 --cacert "$account/ca.crt" \
        --header "Authorization: Bearer $(cat "$account/token")" \
        "https://$KUBERNETES_SERVICE_HOST:$KUBERNETES_SERVICE_PORT/$sets/$set_name/scale")
    wanted=$(echo "$scale" | tr -d ' \n' | sed -n 's/.*"spec":{"replicas":\([0-9]*\)}.*/\1/p')
    if [ "${wanted:-0}" -eq 0 ] || [ "$ordinal" -lt "$wanted" ]; then return; fi
    if [ "$ordinal" -lt "$FOUNDERS" ]; then say "$name is a founder and stays a member"; return; fi
    touch "$leaving"
    remove
    # The node hands over its groups, and exits once every group has removed it.
    while answers /healthz; do sleep 1; done
}

case "${1:-}" in
    run | leave) "$1" ;;
    *) say "write run or leave"; exit 64 ;;
esac
