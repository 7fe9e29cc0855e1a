/**
 * One rule of k3s that the double mirrors. Paths are those of k3s at 66a14f0e8 (v1.36), 2026-07-28, unless they name another
 * project.
 */
export interface ContractRule {
  readonly id: string
  /** Where the source of k3s has this rule. */
  readonly source: string
  readonly mirrors: string
  /** A part of the name of the test that proves the rule for the double; empty: it has no test of its own. */
  readonly test: string
}

/** The rules that a test against a real k3s binary has to cover as well. */
export const contract: readonly ContractRule[] = [
  {
    id: 'config-merge',
    source: 'pkg/configfilearg/parser.go',
    mirrors: 'config.yaml, then config.yaml.d in order; a later key replaces, `key+` adds; argv comes last',
    test: 'reads drop-ins in order',
  },
  {
    id: 'agent-unknown-key',
    source: 'pkg/configfilearg/defaultparser.go',
    mirrors: 'a server-only key ends the agent; the server warns and skips what it does not know',
    test: 'an agent exits on a key of the server',
  },
  {
    id: 'token-file-wait',
    source: 'pkg/util/file.go ReadFile',
    mirrors: 'a token file that is not there yet is awaited, 2 s a time, 4 min in all',
    test: 'waits for its token file',
  },
  {
    id: 'keep-authorities',
    source: 'pkg/daemons/control/deps/deps.go createSigningCertKey',
    mirrors: 'CA files that are there at the first start are kept',
    test: 'keeps the authorities',
  },
  {
    id: 'token-pin',
    source: 'pkg/clientaccess/token.go',
    mirrors: 'the hash in `K10<hash>::user:password` must be that of the CA that /cacerts serves',
    test: 'refuses a server with another CA',
  },
  {
    id: 'stale-authorities',
    source: 'pkg/cluster/bootstrap.go',
    mirrors: "local CA files that differ from the cluster's end the joining server",
    test: 'refuses to join with authorities of another cluster',
  },
  {
    id: 'critical-arguments',
    source: 'pkg/daemons/config/types.go CriticalControlArgs',
    mirrors: 'a joining server with other critical values exits',
    test: 'refuses other critical values',
  },
  {
    id: 'join-as-learner',
    source: 'pkg/etcd/etcd.go pollJoin, join',
    mirrors: 'learner first; too many learners and an unhealthy cluster are waited out; else it exits',
    test: 'become three voters',
  },
  {
    id: 'promote-tick',
    source: 'pkg/etcd/etcd.go manageLearners (15 s)',
    mirrors: 'the leader promotes learners that are in sync and drops those without progress for 5 min',
    test: 'become three voters',
  },
  {
    id: 'member-name',
    source: 'pkg/etcd/etcd.go setName',
    mirrors: 'member name `<node>-<8 hex>`; a second member with the same node part ends the newcomer',
    test: 'refuses a second server of the same name',
  },
  {
    id: 'existing-database',
    source: 'pkg/cluster/bootstrap.go shouldBootstrapLoad',
    mirrors: 'with a database on disk cluster-init and server are ignored',
    test: 'resumes from its disk whatever its flags say',
  },
  {
    id: 'bootstrap-key',
    source: 'pkg/cluster/storage.go',
    mirrors: 'another token than the one the data were made with ends the server',
    test: 'resumes from its disk whatever its flags say',
  },
  {
    id: 'tombstone',
    source: 'pkg/executor/embed/etcd/etcd.go StartETCD, pkg/etcd/etcd.go Register',
    mirrors: 'a member that is removed gets a tombstone, and k3s runs on; it rejoins only with `server`',
    test: 'leaves a tombstone',
  },
  {
    id: 'no-tombstone',
    source: 'pkg/executor/embed/etcd/etcd.go StartETCD; etcd server/etcdserver/server.go run',
    mirrors: 'a member that was removed while it was off gets no tombstone when it returns, and k3s runs on',
    test: 'those that return hang without a tombstone',
  },
  {
    id: 'node-deletion',
    source: 'pkg/etcd/member_controller.go; wrangler pkg/generic/remove.go',
    mirrors: 'a deleted Node stays until the holder of the lease `k3s-etcd` removed its member from etcd',
    test: 'a server with the lease removes itself',
  },
  {
    id: 'lease',
    source: 'wrangler pkg/leader/leader.go; client-go tools/leaderelection',
    mirrors:
      'a holder that returns within 45 s still has the lease; one that cannot renew it for 30 s ends k3s',
    test: 'and again if it returns too soon',
  },
  {
    id: 'cluster-reset',
    source: 'pkg/cli/server/server.go, pkg/cluster/managed.go start, pkg/etcd/etcd.go Reset',
    mirrors:
      '`--cluster-reset` works without `server` alone, and once until the next normal start; it ends by itself',
    test: 'goes on with one server after a reset',
  },
  {
    id: 'passwd',
    source: 'pkg/daemons/control/deps/deps.go genUsers, pkg/cluster/bootstrap.go ReconcileBootstrapData',
    mirrors:
      'a reset without the token of the agents writes another one, with which k3s does not start again',
    test: 'does not start again after a reset with another password of the agents',
  },
  {
    id: 'node-password',
    source: 'pkg/agent/config/config.go, pkg/nodepassword',
    mirrors:
      'an agent with the name of a node and another password is refused (403) until the node is deleted',
    test: 'refuses a second machine with the same node name',
  },
  {
    id: 'agent-secret',
    source: 'pkg/server/auth, pkg/server/handlers',
    mirrors: 'the agent password opens what agents need, never the CA keys',
    test: 'gives a worker no keys',
  },
  {
    id: 'supervisor-paths',
    source: 'pkg/server/handlers/router.go',
    mirrors: '/ping and /cacerts for all; /db/info, /v1-k3s/* by password; the API by certificate',
    test: 'gives a worker no keys',
  },
  {
    id: 'agent-balancer',
    source: 'pkg/agent/loadbalancer/config.go',
    mirrors: 'the saved server list is used only if the default address is the same',
    test: '',
  },
  {
    id: 'ready',
    source: 'pkg/etcd/etcd.go, pkg/daemons/control/server.go',
    mirrors: 'ready only when etcd serves linearizable reads: no learner, no minority',
    test: 'become three voters',
  },
  {
    id: 'nodes',
    source: 'pkg/etcd/metadata_controller.go, pkg/etcd/etcd.go manageLearners',
    mirrors: 'servers register a Node too, with their roles, their member of etcd and whether it votes',
    test: 'a server registers a Node, as a worker does',
  },
  {
    id: 'etcd-only',
    source: 'pkg/cli/server/server.go, pkg/server/server.go writeKubeConfig, pkg/etcd/etcd.go Register',
    mirrors: 'with `disable-apiserver`, port 6443 has no API, and port 6444 leads to that of another server',
    test: '',
  },
  {
    id: 'registers-once',
    source: 'Kubernetes pkg/kubelet/kubelet_node_status.go registerWithAPIServer',
    mirrors: 'a Node that is deleted stays away until k3s starts again on its machine',
    test: 'forgets a deleted node until its kubelet starts again',
  },
  {
    id: 'free-name',
    source: 'pkg/nodepassword/controller.go',
    mirrors: 'the password of a node goes with its Node, and another machine can have the name',
    test: 'gives the name of a deleted node to another machine',
  },
  {
    id: 'node-silence',
    source: 'Kubernetes pkg/controller/nodelifecycle',
    mirrors: 'Ready turns Unknown after 50 s of silence that a living controller saw; until then it stays',
    test: 'knows nothing of a node whose kubelet is silent',
  },
  {
    id: 'merge-patch',
    source: 'Kubernetes apiserver, RFC 7396',
    mirrors: 'null deletes a key; an old resourceVersion is a conflict; `…/status` changes the status alone',
    test: 'takes merge patches, in which null deletes a key',
  },
  {
    id: 'kubelet-rights',
    source: 'Kubernetes plugin/pkg/auth/authorizer/node, plugin/pkg/admission/noderestriction',
    mirrors: 'a kubelet reads and changes its own Node without roles and taints, and its own pods',
    test: 'lets a kubelet change its own Node, but not its role',
  },
  {
    id: 'eviction',
    source: 'Kubernetes pkg/registry/core/pod/storage/eviction.go',
    mirrors: 'a disruption budget refuses with 429; a pod then ends within its grace time',
    test: 'evicts a pod only if its disruption budget allows it',
  },
  {
    id: 'daemon-pods',
    source: 'Kubernetes pkg/controller/daemon',
    mirrors: 'the pod of a DaemonSet returns to its node, also to an unschedulable one',
    test: 'puts the pod of a DaemonSet back on its node',
  },
  {
    id: 'component-ends',
    source: 'pkg/executor/embed/embed.go, pkg/signals/signals.go',
    mirrors: 'a component that ends makes k3s stop with exit code 0 and one line of its log that says why',
    test: 'ends soon after its API was ready if its kubelet cannot run',
  },
  {
    id: 'empty-argument',
    source: 'pkg/configfilearg/parser.go, pkg/util/args.go',
    mirrors:
      'a `*-arg` key without a value ends its component with `bad flag syntax`; an empty list is no flag',
    test: 'refuses an argument of a component that has no value',
  },
  {
    id: 'old-clock',
    source: 'pkg/cli/cmds/log.go checkUnixTimestamp',
    mirrors: 'k3s exits if the clock is before 1980',
    test: 'exits if the clock is before 1980',
  },
  {
    id: 'leaf-dates',
    source: 'pkg/daemons/control/deps/deps.go; dynamiclistener cert/validity.go',
    mirrors: 'a leaf begins an hour ago, and is kept until 120 days before its end, even if it has not begun',
    test: 'keeps a leaf that is not valid yet',
  },
  {
    id: 'serving-secret',
    source: 'pkg/cluster/https.go; dynamiclistener storage/kubernetes',
    mirrors:
      'port 6443 has the certificate of the Secret `k3s-serving`; the API server has its own on port 6444',
    test: 'prefers the Secret to a certificate that it has just made',
  },
  {
    id: 'manifests',
    source: 'pkg/deploy/controller.go',
    mirrors:
      'pods: each server applies its manifests at its start and on a change, and prunes what they lack',
    test: 'deletes what a manifest no longer has',
  },
  {
    id: 'manifests-disable',
    source: 'pkg/deploy/controller.go',
    mirrors: 'pods: `disable` deletes a manifest with its objects; a file that is gone deletes nothing',
    test: 'deletes disabled ones',
  },
  {
    id: 'manifests-packaged',
    source: 'pkg/deploy/stage.go',
    mirrors: 'pods: the packaged manifests are written again at each start',
    test: 'rewrites its own manifests',
  },
  {
    id: 'coredns',
    source: 'manifests/coredns.yaml',
    mirrors: 'pods: CoreDNS is a Deployment without `replicas`, and trusts the CA of its service account',
    test: 'resolves the name of a Service',
  },
  {
    id: 'local-path',
    source: 'manifests/local-storage.yaml',
    mirrors:
      'pods: `local-path` makes a `local` volume on the node of the pod, and deletes it with its claim',
    test: 'keeps a volume on its node',
  },
  {
    id: 'servicelb',
    source: 'pkg/cloudprovider/servicelb.go',
    mirrors: 'pods: a load balancer is a host port on every node; its status prefers external addresses',
    test: 'prefers external addresses',
  },
  {
    id: 'flannel',
    source: 'pkg/agent/flannel',
    mirrors: 'pods: the pods of another node are routed through its address; other traffic is masqueraded',
    test: 'opens the port of a load balancer',
  },
  {
    id: 'agent-directories',
    source: 'pkg/agent/containerd/containerd.go, pkg/daemons/agent/agent.go',
    mirrors:
      'pods: `agent/images` is imported before the kubelet starts; `agent/pod-manifests` has static pods',
    test: 'runs static pods',
  },
  {
    id: 'component-arguments',
    source: 'pkg/util/args.go',
    mirrors: 'pods: a `*-arg` replaces the value of k3s; `name+=` and `name-=` add to it',
    test: 'passes arguments on',
  },
  {
    id: 'pods-survive',
    source: 'pkg/agent/containerd/command.go',
    mirrors: 'pods: containerd ends with k3s, and containers keep running',
    test: 'keeps pods through a restart',
  },
  {
    id: 'kubeconfig-link',
    source: 'pkg/server/server.go writeKubeConfig',
    mirrors: 'pods: with `write-kubeconfig`, /etc/rancher/k3s/k3s.yaml becomes a link to that file',
    test: 'links the usual kubeconfig',
  },
]
