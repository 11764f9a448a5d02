#!/bin/sh
# Keeps the workers stopped while the migration job runs. `stop` runs before `hookgate migrate`, and `finish` beside it.
set -eu

deployment=deployment/$DEPLOYMENT

# Workers that already have the new image keep running, and a first installation has none.
image=$(kubectl get "$deployment" --ignore-not-found --output 'jsonpath={.spec.template.spec.containers[?(@.name=="worker")].image}')
if [ -z "$image" ] || [ "$image" = "$NEW_IMAGE" ]; then
    exit 0
fi

trap '[ $? = 0 ] || kubectl scale "$deployment" --replicas "$REPLICAS"' EXIT
trap 'exit 1' TERM

case $1 in
stop)
    # An autoscaler does not act on a Deployment without replicas.
    kubectl scale "$deployment" --replicas 0
    deadline=$(($(date +%s) + STOP_SECONDS))
    running=status.phase!=Failed,status.phase!=Succeeded
    until pods=$(kubectl get pods --selector "$SELECTOR" --field-selector $running --output name) && [ -z "$pods" ]; do
        if [ "$(date +%s)" -ge $deadline ]; then
            echo "error: these workers did not stop, so nothing was migrated: $pods" >&2
            exit 1
        fi
        sleep 1
    done
    ;;
finish)
    exit_code='jsonpath={.status.containerStatuses[?(@.name=="migrate")].state.terminated.exitCode}'
    until code=$(kubectl get pod "$POD" --output "$exit_code") && [ -n "$code" ]; do
        sleep 1
    done
    [ "$code" = 0 ] || exit 1
    # Scaling up would start old workers on the migrated stores. Helm creates the Deployment again, with the new image.
    kubectl delete "$deployment"
    ;;
esac
