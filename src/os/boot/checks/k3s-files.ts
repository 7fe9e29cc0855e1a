import type { RuleViolation, WrittenFlag } from '../../../config/index.ts'
import { checkRegistries } from './registries.ts'
import { errorIn, mentions, warningIn } from './site.ts'
import type { Site, SiteFile } from './site.ts'
import { isRecord, readYaml } from './yaml-file.ts'

// The files that k3s, its kubelet and its containerd read, apart from config.yaml.

const manifests = '/var/lib/rancher/k3s/server/manifests'
const agentSettings = '/var/lib/rancher/k3s/agent/etc'

/** Whether k3s applies this file to the cluster. */
export function isManifest(path: string): boolean {
  return path.startsWith(`${manifests}/`) && /\.(ya?ml|json)$/i.test(path)
}

/** Checks the files for k3s, and that those which its flags name are written. */
export function checkK3sFiles(site: Site, flags: readonly WrittenFlag[]): readonly RuleViolation[] {
  const named = flags.flatMap((flag) => {
    const file = fileNamedBy(flag)
    return file === undefined ? [] : [{ ...flag, file }]
  })
  const filesOf = (name: string): readonly string[] =>
    named.filter((flag) => flag.name === name).map(({ file }) => file)
  const registries = new Set(['/etc/rancher/k3s/registries.yaml', ...filesOf('private-registry')])
  const kubelet = named
    .filter(({ name, value }) => name === 'kubelet-arg' && /^-*config=/.test(value))
    .map(({ file }) => file)
  const faults = site.files.flatMap((file): readonly RuleViolation[] => {
    const { path } = file
    if (/^\/etc\/systemd\/system\/k3s(-agent)?\.service$/.test(path)) {
      const message = "this unit would hide muster's own, and k3s would not be started"
      return [errorIn(file, undefined, message, `Write a drop-in, such as ${path}.d/60-site.conf.`)]
    }
    if (isManifest(path)) return checkManifest(file)
    if (registries.has(path)) return checkRegistries(file)
    if (
      kubelet.includes(path) ||
      (path.startsWith(`${agentSettings}/kubelet.conf.d/`) && path.endsWith('.conf'))
    )
      return checkKubeletConfig(file)
    return /\/containerd\/config(-v3)?\.toml\.tmpl$/.test(path) ? checkTemplate(file) : []
  })
  // Without an installation, the file may be for a system that has files of its own.
  const missing =
    site.config.machine.install === undefined ? [] : named.filter(({ file }) => isNeverWritten(site, file))
  return [
    ...faults,
    ...missing.map(({ path, line, file }): RuleViolation => ({
      path,
      line,
      severity: 'warning',
      message: `the configuration does not write ${file}, which k3s needs when it starts`,
      suggestion: 'Add it to `write_files`, unless the image has it.',
    })),
  ]
}

function fileNamedBy({ name, value }: WrittenFlag): string | undefined {
  if (/^(private-registry|resolv-conf|flannel(-cni)?-conf|vpn-auth-file|etcd-s3-endpoint-ca)$/.test(name))
    return value
  return name.endsWith('-arg')
    ? /^-*(?:config|[a-z-]*-config|[a-z-]*(?:config|policy|ca)-file)=(\/.*)$/.exec(value)?.[1]
    : undefined
}

/** Whether a file would be missing on a machine, unless its image was built with it. */
function isNeverWritten(site: Site, path: string): boolean {
  const isOfSystem =
    /^\/(usr|run|proc|dev|config|persist|etc\/ssl\/certs|var\/lib\/rancher\/k3s\/(agent|server\/(tls|cred)))\/|^\/etc\/resolv\.conf$/.test(
      path,
    )
  const isWritten = site.files.some(
    (file) => file.path === path || (file.path.endsWith('/') && path.startsWith(file.path)),
  )
  return (
    path.startsWith('/') &&
    !isOfSystem &&
    !isWritten &&
    !site.steps.some(({ dns }) => dns?.path === path) &&
    !mentions(site, path)
  )
}

function checkManifest(file: SiteFile): readonly RuleViolation[] {
  const consequence = 'k3s would skip the whole file'
  const { documents, faults } = readYaml(file, consequence)
  return [
    ...faults,
    ...documents.flatMap(({ value, lineOf }) => {
      const missing = ['apiVersion', 'kind'].find((key) => !isRecord(value) || typeof value[key] !== 'string')
      return missing === undefined
        ? checkHelmChart(file, value, lineOf('spec'))
        : [errorIn(file, lineOf(), `this object has no \`${missing}\`: ${consequence}`)]
    }),
  ]
}

function checkHelmChart(file: SiteFile, object: unknown, line: number): readonly RuleViolation[] {
  const { apiVersion, kind, spec } = isRecord(object) ? object : {}
  if (apiVersion !== 'helm.cattle.io/v1' || kind !== 'HelmChart') return []
  if (isRecord(spec) && Boolean(spec['failurePolicy'])) return []
  const message =
    'if an upgrade of this chart fails, k3s uninstalls it, which deletes its volume claims and their data'
  return [
    warningIn(
      file,
      line,
      message,
      'Add `failurePolicy: abort` to `spec`, or `failurePolicy: reinstall` if the chart has no data.',
    ),
  ]
}

function checkKubeletConfig(file: SiteFile): readonly RuleViolation[] {
  if (file.text === undefined || file.appends) return []
  const {
    documents: [document],
    faults,
  } = readYaml(file, 'the kubelet would exit')
  const value = isRecord(document?.value) ? document.value : {}
  const [apiVersion, kind] = ['kubelet.config.k8s.io/v1beta1', 'KubeletConfiguration']
  if (faults.length > 0 || (value['apiVersion'] === apiVersion && value['kind'] === kind)) return faults
  return [
    errorIn(
      file,
      1,
      `the kubelet exits unless the file has \`apiVersion: ${apiVersion}\` and \`kind: ${kind}\``,
    ),
  ]
}

/** A template of Go, which k3s renders to containerd's TOML. */
function checkTemplate(file: SiteFile): readonly RuleViolation[] {
  const { text = '' } = file
  const lineAt = (offset: number): number => text.slice(0, offset).split('\n').length
  const open: number[] = []
  for (const { 1: action = '', 2: end, index } of text.matchAll(/\{\{-?\s*(.*?)(\}\}|(?=\{\{)|$)/gs)) {
    if (end !== '}}') return [errorIn(file, lineAt(index), '`{{` is not closed: k3s would exit')]
    if (/^(if|range|with|define|block)\b/.test(action)) open.push(index)
    else if (/^end\b/.test(action) && open.pop() === undefined)
      return [errorIn(file, lineAt(index), '`{{ end }}` has no matching block: k3s would exit')]
  }
  if (open[0] !== undefined)
    return [errorIn(file, lineAt(open[0]), 'this block has no `{{ end }}`: k3s would exit')]
  if (text === '' || file.appends || text.includes('{{') || /^\s*(root|state)\s*=/m.test(text)) return []
  const message =
    "this template replaces k3s' entire containerd configuration, including its paths, CNI and registries"
  return [warningIn(file, 1, message, 'To extend it, begin with `{{ template "base" . }}`.')]
}
