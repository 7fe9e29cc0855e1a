import { basename } from 'node:path'
import { version as musterVersion } from '../../version.ts'
import { systemPaths } from '../model/layout.ts'
import { encodeImageTrust, type ImageTrust } from '../secure/image-trust.ts'
import type { AgentFiles } from './agent-files.ts'
import { lateUnits, unitsAmong, unitsOf } from './late-units.ts'
import { distributionOf } from './root/boot-parts.ts'
import type { Root } from './root/root.ts'
import { type Component, k3sComponent, musterComponent, rootComponents } from './sbom/components.ts'
import { encodeSbom, sbomPath } from './sbom/spdx.ts'
import { k3sEntries, type SystemContent, systemEntries } from './system-files.ts'
import type { NewEntry } from '../../system/tar.ts'

/** What a build adds to a root. */
export interface Additions extends Omit<SystemContent, 'like'> {
  readonly agent: AgentFiles
  /** The boot loader, which an installed machine takes from a good image. */
  readonly loader: Buffer
  readonly k3s: { readonly program: Buffer; readonly version: string } | undefined
  /** Undefined if the image is not signed for Secure Boot. */
  readonly trust?: ImageTrust | undefined
  /** Paths of archives of container images. */
  readonly airgap: readonly string[]
  /** The files of `--tree`. */
  readonly trees: readonly NewEntry[]
  readonly epochSeconds: number
  /** The Debian packages from which the root has got programs. */
  readonly added?: readonly Component[]
}

/** Directory for container images. Each boot links them to where k3s looks, which is on a partition of its own. */
const airgapDirectory = 'usr/lib/muster/airgap'

/** Puts muster, k3s and the user's files on top of a root, and returns the SBOM, which it also has now. */
export async function assemble(
  root: Root,
  additions: Additions,
  work: string,
  say: (line: string) => void,
): Promise<Buffer> {
  const { agent, k3s, trees, version, epochSeconds } = additions
  const distribution = distributionOf(root)
  const packages = await rootComponents(root, work)
  if (packages.length === 0)
    say('warning: the root has no readable database of dpkg or rpm, so the SBOM lacks its packages')
  const components = [
    ...packages,
    ...(additions.added ?? []).filter(({ purl }) => !packages.some((each) => each.purl === purl)),
    musterComponent(musterVersion),
    ...agent.components,
    ...(k3s === undefined ? [] : [k3sComponent(k3s.version)]),
  ]
  const sbom = encodeSbom({ version, distribution, components, epochSeconds })
  // If two have the same path, the later one counts.
  const entries: readonly NewEntry[] = [
    ...systemEntries({ ...additions, like: distribution.ids }),
    ...agent.entries,
    { path: systemPaths.loader.slice(1), kind: 'file', mode: 0o644, content: additions.loader },
    ...(additions.trust === undefined ? [] : [trustEntry(additions.trust)]),
    ...(k3s === undefined ? [] : k3sEntries(k3s.program)),
    ...additions.airgap.map((from): NewEntry => ({
      path: `${airgapDirectory}/${basename(from)}`,
      kind: 'file',
      mode: 0o644,
      from,
    })),
    ...lateUnits([...unitsAmong(trees), ...unitsOf(root)]),
    ...trees,
    { path: sbomPath, kind: 'file', mode: 0o644, content: sbom },
  ]
  for (const entry of entries) root.add(entry)
  return sbom
}

function trustEntry(trust: ImageTrust): NewEntry {
  const content = Buffer.from(encodeImageTrust(trust))
  return { path: systemPaths.secureBoot.slice(1), kind: 'file', mode: 0o644, content }
}
