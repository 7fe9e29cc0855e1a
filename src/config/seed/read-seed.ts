import { stringify } from 'yaml'
import { z } from 'zod'
import { messageOf } from '../../errors/index.ts'
import type { ConfigSource } from '../positions.ts'
import { linksOfInterfaces, linksOfNetworkData } from './config-drive.ts'
import { type Link, parsed } from './links.ts'
import { linksOfNetworkConfig } from './network-config.ts'
import { networkdFiles } from './networkd.ts'
import { filesOfVolume, type ReadFile, textsIn, valuesOf } from './volume.ts'

// What a hypervisor tells one machine, as sources of its configuration. They are installed like any other, so the volume
// is needed only once.

interface Seed {
  /** Each with the name that it gets on the machine. */
  readonly sources: readonly (ConfigSource & { readonly name: string })[]
  readonly notes: readonly string[]
  /** What cannot be translated, as a sentence. */
  readonly leftOut: readonly string[]
}

const metaData = z.looseObject({
  'local-hostname': z.string().optional(),
  hostname: z.string().optional(),
  'network-interfaces': z.string().optional(),
  network_config: z.looseObject({ content_path: z.string().regex(/^\/content\/\w+$/) }).optional(),
})

/** Translates a NoCloud volume, or a config drive if its label says so. What cannot be translated is left out whole.
 * @param cards the PCI addresses of the machine's Ethernet cards, in order
 */
export function readSeed(label: string, read: ReadFile, cards: readonly string[] = []): Seed {
  const { isDrive, user, meta, network, vendor } = filesOfVolume(label)
  const notes: string[] = []
  const leftOut: string[] = []
  const translated = <T>(path: string, translate: (text: string) => T): T | undefined => {
    const text = read(path)?.text ?? ''
    try {
      return /^\s*[^#\s]/m.test(text) ? translate(text) : undefined
    } catch (error) {
      const detail = messageOf(error).replace(/:?\n.*/s, '')
      leftOut.push(`${path} on the volume ${label} cannot be translated: ${detail}`)
      return undefined
    }
  }
  const facts = translated(meta, (text) => parsed(metaData, valuesOf(text) ?? {})) ?? {}
  const filesOf = (
    path: string,
    linksOf: (text: string) => readonly Link[],
  ): ReadonlyMap<string, string> | undefined =>
    translated(path, (text) => {
      const links = linksOf(text)
      const files = networkdFiles(links, cards)
      const unused = [...new Set(links.flatMap((link) => link.unused ?? []))].map((key) => `\`${key}\``)
      if (unused.length > 0)
        notes.push(`in ${path} on the volume ${label}, muster ignores ${unused.join(', ')}`)
      return files
    })
  const content = facts.network_config?.content_path
  const files =
    filesOf(network, (text) => (isDrive ? linksOfNetworkData : linksOfNetworkConfig)(valuesOf(text))) ??
    (content === undefined ? undefined : filesOf(`openstack${content}`, linksOfInterfaces)) ??
    filesOf(meta, () => linksOfInterfaces(facts['network-interfaces'] ?? ''))
  const keys = textsIn(facts['public-keys'] ?? facts['public_keys'])
  const name = facts['local-hostname'] ?? facts.hostname ?? ''
  const own = {
    // Some hypervisors fill in an address or a placeholder.
    hostname: name === '' || /^(localhost\b|[\d.]+$)|:/.test(name) ? undefined : name.replace(/\..*/, ''),
    ssh_authorized_keys: keys.length > 0 ? keys : undefined,
    write_files: files?.size ? [...files].map(([path, text]) => ({ path, content: text })) : undefined,
  }
  const userData = read(user)
  const hasUserData = userData !== undefined && (userData.text.trim() !== '' || userData.remark !== undefined)
  const text = `#cloud-config\n# From ${meta} and the network of the volume ${label}.\n${stringify(own, { lineWidth: 0 })}`
  if (/\w/.test(read(vendor)?.text.replace(/#.*/g, '') ?? ''))
    notes.push(`${vendor} on the volume ${label} is ignored`)
  return {
    sources: [
      ...(Object.values(own).some(Boolean)
        ? [{ name: '45_machine.yaml', path: `${label} (translated into 45_machine.yaml)`, text }]
        : []),
      ...(hasUserData ? [{ name: '50_cidata.yaml', path: `${label}:/${user}`, ...userData }] : []),
    ],
    notes,
    leftOut: leftOut.slice(0, 1),
  }
}
