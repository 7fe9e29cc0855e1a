import { writtenWords } from '../../config/k3s-args.ts'
import { isOwnedFlag } from '../../config/k3s-flags.ts'
import { plannedVariables } from '../../config/kairos.ts'
import { unsupportedKairosKey } from '../../config/kairos-unsupported.ts'
import type { Located, LocatedList, LocatedMap, LocatedScalar } from '../../config/positions.ts'
import { rewrite } from '../../config/rewrite.ts'
import { idleKeys } from '../../config/schema/cloud-init.ts'
import { unsupportedStepKeys } from '../../config/schema/stages.ts'
import type { Notes } from './notes.ts'
import { withoutIdleStages } from './stages.ts'

// Only what is listed here is dropped. Any other key stays, and is validated: so a misspelling, `no-format` and k0s are errors.

const unused = 'muster has no such setting'

const dropped: readonly (readonly [keys: RegExp, reason: string])[] = [
  [/^p2p\.(network_token|network_id)$/, 'the site has a new token'],
  [/^p2p\.minimum_nodes$/, '--machines sets how many nodes bootstrap the cluster'],
  [/^p2p\.vpn$/, "k3s always runs over muster's own overlay network"],
  [/^p2p\.(dynamic_roles|auto\.enabled)$/, 'muster always assigns the roles, and replaces lost servers'],
  [/^k3s(-agent)?\.replace_(args|env)$/, 'muster always adds its own flags'],
  [/^kubevip\.(version|image|manifest_url|static_pod|args)$/, 'muster holds the virtual IP without kube-vip'],
  [
    /^install\.(image|source)$/,
    'muster installs its own image; to add packages, see docs/guides/dockerfile.md',
  ],
  [
    /^install\.(system|passive|recovery-system|partitions\.(oem|recovery|state|efi|bios))$/,
    "it is for Kairos' image; muster sizes the partitions for its own",
  ],
  [/^install\.force$/, 'it would erase an installed muster node that boots a new ISO'],
  [/^install\.(grub-entry-name|grub_options\.(?!extra_(active_)?cmdline$).+)$/, 'muster does not use GRUB'],
  [/^(upgrade|reset)\.extra-dirs-rootfs$/, 'those in `install.extra-dirs-rootfs` are created at every boot'],
  [/^upgrade\.(?!allow-insecure-registries$|registry-auth)/, 'use `muster site upgrade`'],
  [/^reset\./, 'use `muster machine reset`'],
  [
    /^(kcrypt|bind-(public-)?pcrs|install\.skip_copy_kcrypt_plugin)$/,
    "muster seals the disk's key to the machine's TPM, without a key server (docs/guides/secure-boot.md)",
  ],
  [/^(cosign|cosign-key|verify)$/, "images are always verified, with the site's image key"],
  [/^cloud-init-paths$/, 'pass the files in these directories to --from too'],
  [/^arch$/, 'use `muster iso --arch`'],
  [/^(name|debug|strict|logs|eject-cd|squash-no-compression|fail_on_bundles_errors)$/, unused],
]

/** Removes what has no meaning in muster, with a note for each. */
export function pruned(file: LocatedMap, notes: Notes): LocatedMap {
  return rewrite(withoutIdleStages(file, notes), ({ at, value }, key) => {
    if (/^k3s(-agent)?\.args$/.test(key) && value.kind === 'list') return withoutOwnedFlags(value, key, notes)
    const reason = reasonToDrop(key)
    if (reason === undefined) return value
    notes.add('dropped', at, key, reason)
    return undefined
  })
}

function reasonToDrop(key: string): string | undefined {
  if (Object.hasOwn(idleKeys, key)) return idleKeys[key] || unused
  const ofStep = /^stages\..+\.\d+\.(\w+)$/.exec(key)?.[1] ?? ''
  if (Object.hasOwn(unsupportedStepKeys, ofStep)) return unsupportedStepKeys[ofStep]
  const [, block, variable] = /^(k3s|k3s-agent)\.env\.(K3S_(?!DATASTORE_).*)$/.exec(key) ?? []
  if (variable !== undefined)
    return plannedVariables.test(variable) ? 'muster sets it' : `pass it as a flag in \`${block}.args\``
  const unsupported = unsupportedKairosKey(key)
  const remedy = unsupported?.isDispensable && unsupported.remedy.replace(/^Remove it: |\.$/g, '')
  return (
    dropped.find(([keys]) => keys.test(key))?.[1] ?? remedy?.replace(/^./, (first) => first.toLowerCase())
  )
}

/** Also gives each flag one item with its value, so that the lists of two files can be compared. */
function withoutOwnedFlags(list: LocatedList, key: string, notes: Notes): Located {
  const flags: LocatedScalar[] = []
  for (const item of list.items) {
    if (item.kind !== 'scalar') return list
    for (const word of writtenWords(item.text)) {
      const open = /^["']?-/.test(word) ? undefined : flags.pop()
      const text = open === undefined ? word : `${open.text} ${word}`
      flags.push({ ...(open ?? item), value: text, text })
    }
  }
  const items = flags.filter(({ at, text }) => {
    const name = /^["']?--([\w-]+)/.exec(text)?.[1] ?? ''
    const isOwned = isOwnedFlag(name) && !/^(datastore-|node-external-ip)/.test(name)
    if (isOwned) notes.add('dropped', at, `${key} --${name}`, 'muster sets it')
    return !isOwned
  })
  return { ...list, items }
}
