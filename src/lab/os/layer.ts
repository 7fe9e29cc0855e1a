import {
  copyFileSync,
  linkSync,
  mkdirSync,
  readdirSync,
  realpathSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { systemPaths } from '../../os/model/layout.ts'
import { embeddedText } from '../../system/embedded-text.ts'
import { namesIn } from '../../system/files.ts'
import { hostDevice } from '../addresses.ts'
import { hasOneTree } from '../cgroups.ts'
import type { LabK3s } from '../host-programs.ts'
import { allowOldControlGroups, sharedKernel } from '../pod-host.ts'
import { writePodImages } from '../pod-images.ts'
import { doubleArgument } from '../programs.ts'
import { mustRun } from '../run.ts'
import { pathOfTool } from '../tools.ts'

// Everything in which the root of a rehearsal's host differs from its image.

const beforeSystemd = embeddedText(new URL('before-systemd.sh', import.meta.url))

/** Only the double has this in its PATH, so nothing in it can stand in for a program that the image lacks. */
const own = '/usr/lib/muster-lab'
const k3sPath = '/usr/local/bin/k3s'

/** Writes the files that are laid over the image. Without a k3s, the image's own runs. */
export async function writeLayer(layer: string, k3s: LabK3s): Promise<void> {
  const write = (path: string, text: string): void => writeFileSync(placeIn(layer, path), text)
  write(`${own}/init`, sharedKernel + beforeSystemd)
  // The lab has given the link its addresses. The name sorts before those of a site's files.
  write(
    '/usr/lib/systemd/network/+lab.network',
    `[Match]\nName=${hostDevice}\n\n[Network]\nKeepConfiguration=yes\nIPv6AcceptRA=no\nLLMNR=no\n`,
  )
  write('/usr/lib/systemd/journald.conf.d/lab.conf', '[Journal]\nForwardToConsole=yes\nReadKMsg=no\n')
  // There is no screen.
  symlinkSync('/dev/null', placeIn(layer, '/etc/systemd/system/muster-console.service'))
  if (!hasOneTree()) {
    allowOldControlGroups(layer)
    // Otherwise systemd takes up the blkio tree for a backup, and deletes the pods' groups there. `kubectl exec` needs them.
    write('/usr/lib/systemd/system.conf.d/lab.conf', '[Manager]\nDefaultIOAccounting=yes\n')
  }
  if (k3s.kind === 'real') {
    add(layer, k3s.path, k3sPath)
    symlinkSync('k3s', placeIn(layer, '/usr/local/bin/kubectl'))
    const images = join(dirname(k3s.path), 'images')
    for (const name of await namesIn(images)) add(layer, join(images, name), join(systemPaths.airgap, name))
  }
  if (k3s.kind === 'pods') await addUpstream(layer, k3s.command, k3s.kubernetes)
  // The layer's modes replace those of the image's directories, so the caller's umask must not count. Linked files keep theirs.
  await mustRun([
    'find',
    layer,
    '(',
    '-type',
    'd',
    '-o',
    '-type',
    'f',
    '-links',
    '1',
    ')',
    '-exec',
    'chmod',
    'a+rX',
    '{}',
    '+',
  ])
}

/** Makes the double, with upstream Kubernetes, the k3s of a root. */
export async function addUpstream(
  layer: string,
  double: readonly string[],
  kubernetes: string,
): Promise<void> {
  const containerd = dirname(pathOfTool('containerd', '') ?? '')
  const programs = [
    ...[
      'kube-apiserver',
      'kube-controller-manager',
      'kube-scheduler',
      'kube-proxy',
      'kubelet',
      'kubectl',
    ].map((name) => join(kubernetes, name)),
    ...['containerd', 'containerd-shim-runc-v2', 'ctr'].map((name) => join(containerd, name)),
    ...(['runc', 'etcd', 'etcdctl'] as const).map((name) => pathOfTool(name, '') ?? name),
  ]
  for (const program of programs) add(layer, program, join(own, basename(program)))
  for (const name of readdirSync('/usr/lib/cni')) add(layer, `/usr/lib/cni/${name}`, `/usr/lib/cni/${name}`)
  await writePodImages(join(layer, systemPaths.airgap), kubernetes, '')
  const script = (path: string, line: string): void =>
    writeFileSync(placeIn(layer, path), `#!/bin/sh\n${line} "$@"\n`, { mode: 0o755 })
  script(k3sPath, `PATH=$PATH:${own} K3S_CONTRACT_KUBERNETES=${own} exec ${await addDouble(layer, double)}`)
  script('/usr/local/bin/kubectl', `KUBECONFIG=\${KUBECONFIG:-/etc/rancher/k3s/k3s.yaml} exec ${own}/kubectl`)
}

/** Returns the command that starts the double on a host. It comes as one executable, as source, or as a bundle. */
async function addDouble(layer: string, [program = '', argument = '']: readonly string[]): Promise<string> {
  if (argument === doubleArgument) {
    add(layer, program, `${own}/double`)
    return `${own}/double ${doubleArgument}`
  }
  const bundle = `${own}/double.mjs`
  if (argument.endsWith('.ts'))
    await mustRun([program, join(dirname(argument), 'bundle.ts'), placeIn(layer, bundle)])
  else add(layer, argument, bundle)
  return `node ${bundle}`
}

/** A link is enough where one is possible: nothing writes to the lower layer of an overlay. */
function add(layer: string, from: string, path: string): void {
  try {
    linkSync(realpathSync(from), placeIn(layer, path))
  } catch {
    copyFileSync(from, placeIn(layer, path))
  }
}

function placeIn(layer: string, path: string): string {
  mkdirSync(dirname(join(layer, path)), { recursive: true })
  return join(layer, path)
}
