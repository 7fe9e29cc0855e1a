import { join } from 'node:path'
import { stringify } from 'yaml'
import { addonUser } from '../certificates.ts'
import type { Settings } from '../options.ts'
import { write } from '../process.ts'
import { provisioner } from './local-path.ts'

// The manifests that k3s brings (k3s manifests/), reduced to what decides where pods run and when they answer.

const namespace = 'kube-system'
const reads = ['get', 'list', 'watch']
const dnsLabels = { 'k8s-app': 'kube-dns' }

/** The pods of k3s' own addons also run on servers that are tainted in the usual ways. */
export const addonTolerations: readonly object[] = [
  { key: 'CriticalAddonsOnly', operator: 'Exists' },
  { key: 'node-role.kubernetes.io/control-plane', operator: 'Exists', effect: 'NoSchedule' },
]

/** Overwrites those that are not disabled, as every start of a server does (k3s pkg/deploy/stage.go). */
export function stageManifests(directory: string, settings: Settings, disabled: readonly string[]): void {
  const files = { coredns: coreDns(settings), 'local-storage': [storageClass], rolebindings: roles }
  for (const [name, objects] of Object.entries(files)) {
    const documents = objects.map((object) => stringify(object, { aliasDuplicateObjects: false }))
    if (!disabled.includes(name)) write(join(directory, `${name}.yaml`), documents.join('---\n'))
  }
}

const storageClass = {
  apiVersion: 'storage.k8s.io/v1',
  kind: 'StorageClass',
  metadata: {
    name: 'local-path',
    annotations: { 'storageclass.kubernetes.io/is-default-class': 'true', defaultVolumeType: 'local' },
  },
  provisioner,
  volumeBindingMode: 'WaitForFirstConsumer',
  reclaimPolicy: 'Delete',
}

const readsSlices = { apiGroups: ['discovery.k8s.io'], resources: ['endpointslices'], verbs: reads }

const roles = [
  ...grant({ kind: 'User', name: 'system:k3s-controller' }, [
    { apiGroups: [''], resources: ['nodes', 'endpoints', 'pods'], verbs: reads },
    { apiGroups: [''], resources: ['namespaces'], verbs: ['list', 'watch'] },
    { apiGroups: [''], resources: ['nodes/status'], verbs: ['patch'] },
    readsSlices,
  ]),
  ...grant({ kind: 'User', name: addonUser }, [
    { apiGroups: [''], resources: ['nodes', 'nodes/status'], verbs: [...reads, 'patch'] },
    { apiGroups: [''], resources: ['persistentvolumes'], verbs: [...reads, 'create', 'delete'] },
    {
      apiGroups: ['', 'storage.k8s.io'],
      resources: ['persistentvolumeclaims', 'storageclasses'],
      verbs: reads,
    },
  ]),
]

function grant(
  subject: { kind: string; name: string; namespace?: string },
  rules: readonly object[],
): readonly object[] {
  const { name } = subject
  const apiGroup = 'rbac.authorization.k8s.io'
  const head = { apiVersion: `${apiGroup}/v1`, metadata: { name } }
  return [
    { ...head, kind: 'ClusterRole', rules },
    {
      ...head,
      kind: 'ClusterRoleBinding',
      roleRef: { apiGroup, kind: 'ClusterRole', name },
      subjects: [subject],
    },
  ]
}

function coreDns(settings: Settings): readonly object[] {
  const metadata = { name: 'coredns', namespace }
  const clusterIPs = settings['cluster-dns'].split(',')
  return [
    { apiVersion: 'v1', kind: 'ServiceAccount', metadata },
    ...grant({ kind: 'ServiceAccount', ...metadata }, [
      { apiGroups: [''], resources: ['endpoints', 'services', 'pods', 'namespaces'], verbs: reads },
      readsSlices,
    ]),
    {
      apiVersion: 'v1',
      kind: 'ConfigMap',
      metadata,
      data: { Corefile: corefile(settings['cluster-domain']) },
    },
    {
      apiVersion: 'apps/v1',
      kind: 'Deployment',
      metadata: { ...metadata, labels: dnsLabels },
      // Without `replicas`, so that a number that the user sets survives a restart.
      spec: {
        revisionHistoryLimit: 0,
        strategy: { rollingUpdate: { maxUnavailable: 1 } },
        selector: { matchLabels: dnsLabels },
        template: { metadata: { labels: dnsLabels }, spec: dnsPod },
      },
    },
    {
      apiVersion: 'v1',
      kind: 'Service',
      metadata: { name: 'kube-dns', namespace, labels: dnsLabels },
      spec: {
        selector: dnsLabels,
        clusterIP: clusterIPs[0],
        clusterIPs,
        ipFamilyPolicy: clusterIPs.length > 1 ? 'RequireDualStack' : 'SingleStack',
        ports: [
          { name: 'dns', port: 53, protocol: 'UDP' },
          { name: 'dns-tcp', port: 53, protocol: 'TCP' },
        ],
      },
    },
  ]
}

/** It forwards nothing: a lab has no way out. */
function corefile(domain: string): string {
  return `.:53 {
  errors
  health
  ready
  kubernetes ${domain} in-addr.arpa ip6.arpa {
    pods insecure
  }
  cache 30
  reload
  import /etc/coredns/custom/*.override
}
import /etc/coredns/custom/*.server
`
}

const dnsPod = {
  serviceAccountName: 'coredns',
  priorityClassName: 'system-cluster-critical',
  dnsPolicy: 'Default',
  tolerations: addonTolerations,
  topologySpreadConstraints: [
    {
      maxSkew: 1,
      topologyKey: 'kubernetes.io/hostname',
      whenUnsatisfiable: 'DoNotSchedule',
      labelSelector: { matchLabels: dnsLabels },
    },
  ],
  containers: [
    {
      name: 'coredns',
      image: 'docker.io/library/coredns:lab',
      args: ['-conf', '/etc/coredns/Corefile'],
      resources: { requests: { cpu: '100m', memory: '70Mi' } },
      livenessProbe: { httpGet: { path: '/health', port: 8_080 }, initialDelaySeconds: 60 },
      readinessProbe: { httpGet: { path: '/ready', port: 8_181 }, periodSeconds: 2 },
      volumeMounts: [
        { name: 'config', mountPath: '/etc/coredns' },
        { name: 'custom', mountPath: '/etc/coredns/custom' },
      ],
    },
  ],
  volumes: [
    { name: 'config', configMap: { name: 'coredns' } },
    { name: 'custom', configMap: { name: 'coredns-custom', optional: true } },
  ],
}
