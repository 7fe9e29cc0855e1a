import type { AddOn, BundleSettings } from './add-on.ts'
import { fluxAddOn } from './flux.ts'
import { treeOf } from './tree.ts'

interface KnownBundle {
  /** The key of its settings, if that is not its name. */
  readonly key?: string
  readonly addOn: (settings: BundleSettings) => AddOn
}

/** A bundle whose settings are `version` and `values`. Without a version, it gets the bundle's default. */
function chartBundle(chart: AddOn): KnownBundle {
  return {
    addOn: (settings) => ({
      ...chart,
      version: settings.text('version') ?? chart.version,
      values: settings.map('values'),
    }),
  }
}

/** The community bundles that become applications. */
export const knownBundles: ReadonlyMap<string, KnownBundle> = new Map(
  Object.entries({
    argocd: chartBundle({
      namespace: 'argocd',
      repo: 'https://argoproj.github.io/argo-helm',
      chart: 'argo-cd',
      version: '7.5.2',
    }),
    'cert-manager': { key: 'certManager', addOn: certManager },
    flux: { addOn: fluxAddOn },
    kyverno: chartBundle({
      namespace: 'kyverno',
      repo: 'https://kyverno.github.io/kyverno',
      chart: 'kyverno',
      version: '3.8.1',
    }),
    localai: { addOn: localAi },
    longhorn: chartBundle({
      namespace: 'longhorn-system',
      repo: 'https://charts.longhorn.io',
      chart: 'longhorn',
      version: '1.12.0',
      extension: 'iscsi',
      advice: ['it needs `muster iso --with iscsi`, and nodes pull the images that Longhorn starts itself'],
    }),
    metallb: { addOn: metalLb },
    nginx: chartBundle({
      namespace: 'ingress-nginx',
      repo: 'https://kubernetes.github.io/ingress-nginx',
      chart: 'ingress-nginx',
      version: '4.15.1',
      advice: ['Traefik holds ports 80 and 443 unless `k3s.args` has `--disable=traefik`'],
    }),
  }),
)

const upgrades = 'muster upgrades nodes itself (docs/guides/upgrading.md)'

/** Why other community bundles do not. */
export const droppedBundles: ReadonlyMap<string, string> = new Map([
  [
    'calico',
    "a CNI must run before any application: put Calico's manifests in /var/lib/rancher/k3s/server/manifests, or keep flannel",
  ],
  ['edgevpn', 'muster has its own overlay network'],
  ['kairos', 'its operators are for Kairos'],
  ['kairos-operator', upgrades],
  ['qemu-guest-agent', 'the default image has it'],
  ['system-upgrade-controller', upgrades],
])

function certManager(settings: BundleSettings): AddOn {
  const version = settings.text('version')
  return {
    namespace: 'cert-manager',
    repo: 'https://charts.jetstack.io',
    chart: 'cert-manager',
    version: version ?? 'v1.11.0',
    values: treeOf({ installCRDs: true }),
    advice: version ? [] : ["the bundle's version is from 2023, so consider raising it in app.yaml"],
  }
}

function localAi(settings: BundleSettings): AddOn {
  const values = treeOf({ service: { type: settings.text('serviceType') ?? 'ClusterIP' } })
  return {
    namespace: 'localai',
    repo: 'https://go-skynet.github.io/helm-charts',
    chart: 'local-ai',
    version: '3.4.2',
    values,
  }
}

function metalLb(settings: BundleSettings): AddOn {
  const namespace = 'metallb-system'
  const pool = settings.text('address_pool')
  const object = (kind: string, spec: object): object => ({
    apiVersion: 'metallb.io/v1beta1',
    kind,
    metadata: { name: 'default', namespace },
    spec,
  })
  return {
    namespace,
    repo: 'https://metallb.github.io/metallb',
    chart: 'metallb',
    version: settings.text('version') ?? '0.16.1',
    objects: pool
      ? [
          object('IPAddressPool', { addresses: [pool] }),
          object('L2Advertisement', { ipAddressPools: ['default'] }),
        ]
      : [],
    advice: [
      'it needs `--disable=servicelb` in `k3s.args`',
      ...(pool ? [] : ['`metallb.address_pool` is not set, so add an IPAddressPool and an L2Advertisement']),
    ],
  }
}
