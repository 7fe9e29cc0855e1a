import type { LanSetting } from '../../core/model/machine-ports.ts'
import { systemPaths } from '../model/layout.ts'
import { realpathSync } from 'node:fs'
import type { Action } from './actions.ts'
import type { SiteNetwork } from './network-files.ts'
import { defaultNetworkName, legacyDefaultName, networkFiles } from './network-files.ts'
import { exists, jsonAt, namesIn, readIfThere, under } from './rooted-files.ts'

const siteDirectory = '/etc/systemd/network'

/** Settings of networkd that follow from the machine's cards and from the site's own files, as far as they are new. */
export function planNetwork(root: string): readonly Action[] {
  const cards = cardsOf(root).map(({ mac }) => mac)
  return [...networkFiles(cards, siteNetworkOf(root), lanSettingOf(root))].flatMap(
    ([name, content]): readonly Action[] => {
      const path = `/run/systemd/network/${name}`
      if (readIfThere(root, path) === content) return []
      return [{ kind: 'file', reason: 'network', path, content, mode: 0o644 }]
    },
  )
}

export function lanSettingOf(root: string): LanSetting | null | undefined {
  return jsonAt(root, systemPaths.lanAddress)
}

/** The machine's ethernet cards, in the order of their places in it. */
export function cardsOf(root: string): readonly { readonly name: string; readonly mac: string }[] {
  const cards = namesIn(root, '/sys/class/net').flatMap((link) => {
    const path = `/sys/class/net/${link}`
    const read = (name: string): string => readIfThere(root, `${path}/${name}`)?.trim() ?? ''
    const address = read('address')
    if (!exists(root, `${path}/device`) || read('type') !== '1' || address === '') return []
    // One device can have several ports.
    const place = `${realpathSync(under(root, `${path}/device`))} ${read('dev_port').padStart(3, '0')} ${address}`
    return [{ place, name: link, mac: address }]
  })
  return cards.toSorted((a, b) => (a.place < b.place ? -1 : 1))
}

function siteNetworkOf(root: string): SiteNetwork {
  const isThere = (name: string): boolean => namesIn(root, siteDirectory).includes(name)
  const additionsTo = (name: string): readonly string[] =>
    namesIn(root, `${siteDirectory}/${name}.d`)
      .filter((each) => each.endsWith('.conf'))
      .map((each) => readIfThere(root, `${siteDirectory}/${name}.d/${each}`) ?? '')
  return {
    replaced: isThere(defaultNetworkName)
      ? 'by its name'
      : isThere(legacyDefaultName)
        ? 'by its previous name'
        : 'no',
    formerAdditions: additionsTo(legacyDefaultName),
    additions: additionsTo(defaultNetworkName),
  }
}
