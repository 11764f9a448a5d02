#!/bin/sh
# Installs the tools that check.py needs, and runs it.
set -eu
cd "$(dirname "$0")/../.."
. scripts/install.sh

tools=$(realpath -m "${CARGO_TARGET_DIR:-target}")/helm-tools
conda_install kubernetes-helm 4.2.0 h519d9b9_0 3ffe57d53a8e727ac8c896efad0c2cd334bda2aa9d79332a0b63beccbbff693b \
    "$tools/helm" helm "which installs the chart"
conda_install kubernetes-server 1.34.3 h6950dcc_0 631a0431adb3dde7c9599b4dc0f8b8b2c53d2c7bb3b1dc558f66adef0024c907 \
    "$tools/kubernetes" kube-apiserver "whose API server validates the chart's objects"
conda_install kubernetes-client 1.34.3 h6950dcc_0 1d64241b9bc5bd6513094543b98e19ce80918b9df392cee6e001aebaafadcc8e \
    "$tools/kubectl" kubectl "with which the migration job stops the workers"
conda_install etcd 3.4.16 ha8f183a_0.tar.bz2 0ecaf7feef2caa0eb0d9f7fb5054c40a54d269167020ec870f8697617361e8a4 \
    "$tools/etcd" etcd "in which the API server stores its objects"
conda_install docker-compose 5.5.1 hfc2019e_0 3e0d851dd1a79de75ae7b07d4821179dac2724d870a76b207a6832670bec1bc0 \
    "$tools/compose" docker-compose "which validates the Compose file"
command -v openssl >/dev/null 2>&1 || apt_install "which creates the API server's key" openssl
postgres_install "which stores the fleet's claims and queue"

PATH=$tools/helm/bin:$tools/kubernetes/bin:$tools/kubectl/bin:$tools/etcd/bin:$tools/compose/bin:$PATH PYTHONPATH=scripts \
    exec python3 infra/helm/check.py
