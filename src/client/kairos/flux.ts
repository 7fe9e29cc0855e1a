import { posix } from 'node:path'
import { unescape } from 'node:querystring'
import type { AddOn, BundleSettings } from './add-on.ts'
import { treeOf } from './tree.ts'

// The bundle runs `flux bootstrap`, which pushes to the repository. The application only reads what is there.

const namespace = 'flux-system'

interface Repository {
  readonly provider: string
  readonly url: string
  readonly password: string | undefined
}

export function fluxAddOn(settings: BundleSettings): AddOn {
  const chart = {
    namespace,
    repo: 'https://fluxcd-community.github.io/helm-charts',
    chart: 'flux2',
    version: '2.18.3',
  }
  const repository = repositoryOf(settings)
  const url = URL.parse(repository?.url ?? '')
  if (repository === undefined || url === null)
    return {
      ...chart,
      advice: ['its settings name no repository, so add a GitRepository and a Kustomization'],
    }
  const flag = (name: string): string | undefined => settings.text(`${repository.provider}.${name}`)
  const isSsh = url.protocol === 'ssh:'
  // A token may stand in the place of the user.
  const password = isSsh ? undefined : (repository.password ?? unescape(url.password || url.username))
  const username = flag('username') ?? (url.password ? unescape(url.username) : 'git')
  Object.assign(url, { password: '', search: '' }, isSsh ? {} : { username: '' })
  const path = posix.join('/', flag('path') ?? '')
  const own = posix.join(path, namespace)
  const extra = flag('components-extra') ?? ''
  const metadata = { name: namespace, namespace }
  const source = {
    url: url.href,
    ref: { branch: flag('branch') ?? 'main' },
    interval: flag('interval') ?? '1m',
    secretRef: { name: namespace },
    // The files of the earlier bootstrap would replace the chart's controllers and this login. The list replaces Flux's own.
    ignore: `${own}/\n.github/\n.gitlab-ci.yml\n.sops.yaml\n`,
  }
  const sync = {
    path: `.${path}`,
    interval: '10m',
    prune: true,
    sourceRef: { kind: 'GitRepository', name: namespace },
  }
  const login = isSsh
    ? '--from-file identity --from-file known_hosts`'
    : '--from-env-file git.env`, with `username` and `password` in that file'
  return {
    ...chart,
    values: treeOf({
      imageAutomationController: { create: extra.includes('image-automation-controller') },
      imageReflectionController: { create: extra.includes('image-reflector-controller') },
      policies: { create: flag('network-policy') !== 'false' },
    }),
    objects: [
      { apiVersion: 'source.toolkit.fluxcd.io/v1', kind: 'GitRepository', metadata, spec: source },
      { apiVersion: 'kustomize.toolkit.fluxcd.io/v1', kind: 'Kustomization', metadata, spec: sync },
    ],
    ...(password && { secrets: { [namespace]: { username, password } } }),
    advice: [
      `Flux skips ${own.slice(1)} in your repository, so copy any changes from there, such as SOPS decryption, to addons/flux`,
      ...(password
        ? []
        : [`the files have no Git login: run \`muster app secret flux ${namespace} ${login}`]),
    ],
  }
}

const providers = [
  { provider: 'github', host: 'github.com', prefix: '', variable: 'GITHUB_TOKEN' },
  { provider: 'gitlab', host: 'gitlab.com', prefix: '', variable: 'GITLAB_TOKEN' },
  { provider: 'bitbucket_server', host: undefined, prefix: '/scm', variable: 'BITBUCKET_TOKEN' },
] as const

function repositoryOf(settings: BundleSettings): Repository | undefined {
  const url = settings.text('git.url')
  if (url !== undefined) {
    const password = url.startsWith('ssh:')
      ? undefined
      : (settings.text('git.password') ?? settings.text('env.GIT_PASSWORD'))
    return { provider: 'git', url, password }
  }
  for (const { provider, host, prefix, variable } of providers) {
    const [owner, name, hostname = host] = ['owner', 'repository', 'hostname'].map((key) =>
      settings.text(`${provider}.${key}`),
    )
    if (!owner || !name || !hostname) continue
    const origin = hostname.includes('://') ? hostname : `https://${hostname}`
    return {
      provider,
      url: `${origin}${prefix}/${owner}/${name}.git`,
      password: settings.text(`env.${variable}`),
    }
  }
  return undefined
}
