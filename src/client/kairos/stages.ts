import { type Located, type LocatedMap, toPlain } from '../../config/positions.ts'
import { rewrite } from '../../config/rewrite.ts'
import { runStages, stageNames } from '../../config/schema/stages.ts'
import { formatsDisk, scriptText } from './hazards.ts'
import { merged } from './merge.ts'
import type { Notes } from './notes.ts'
import { itemsAt, textAt, treeOf } from './tree.ts'

/** Drops the stages that muster never runs, step by step. The mount points that they made stay: a later `mount` needs them. */
export function withoutIdleStages(file: LocatedMap, notes: Notes): LocatedMap {
  const directories = new Set<string>()
  const rest = rewrite(file, ({ value }, key) => {
    const stage = /^stages\.(.+?)(\.before|\.after)?$/.exec(key)?.[1] ?? ''
    // A stage with a name of the owner's stays: a unit may call it.
    if (!stageNames.includes(stage) || runStages.includes(stage) || value.kind !== 'list') return value
    for (const [index, step] of value.items.entries()) {
      const made = stage.endsWith('-chroot') ? directoriesOf(step) : []
      for (const path of made) directories.add(path)
      const name = textAt(step, 'name')
      const advice =
        made.length > 0
          ? `${made.join(', ')} is now in \`install.extra-dirs-rootfs\``
          : insteadOf(stage, step)
      notes.add(
        'dropped',
        step.at,
        `${key}.${index}${name ? ` (${name})` : ''}`,
        `muster does not run this stage; ${advice}`,
      )
    }
    return undefined
  })
  return directories.size === 0
    ? rest
    : merged([treeOf({ install: { 'extra-dirs-rootfs': [...directories] } }), rest], notes)
}

function directoriesOf(step: Located): readonly string[] {
  return itemsAt(step, 'commands').flatMap(
    (command) => /^mkdir(?: -p)? (\/[\w/-]+)\s*$/.exec(String(toPlain(command)))?.[1] ?? [],
  )
}

function insteadOf(stage: string, step: Located): string {
  const written = [...itemsAt(step, 'files'), ...itemsAt(step, 'downloads')].map((each) =>
    textAt(each, 'path'),
  )
  const config = written.find((path) => /^\/oem\/.*\.ya?ml$/.test(path ?? ''))
  if (config !== undefined) return `copy ${config} from a machine, and add it to --from`
  if (formatsDisk(scriptText(step)) || stage.endsWith('install.pre'))
    return 'for disks, see docs/guides/disks.md'
  if (stage === 'rootfs') return 'list persistent paths in `install.bind_mounts`'
  return `if it is safe to repeat at every boot, add it to \`stages.${itemsAt(step, 'downloads').length > 0 ? 'network' : 'boot'}\``
}
