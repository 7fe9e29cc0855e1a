import type { Report } from '../../config/diagnostics.ts'
import { type Located, type LocatedMap, toPlain } from '../../config/positions.ts'
import { valuesIn } from './tree.ts'

const ofKairos =
  /\/oem\b|\bCOS_[A-Z]+|\bkairos-agent\b|\/etc\/kairos-release|\brd\.(immucore|cos)\b|\bconfig_url=/
const formats = /\b(mkfs|mke2fs|wipefs|blkdiscard|pvcreate|luksFormat|mklabel|sgdisk|sfdisk|zpool create)\b/

/** Kairos keeps these across reboots, so scripts note there that they have run. Its partitions tell them which disk is spare. */
const kairosState = /\/(oem|home|opt|root|usr\/local(?!\/s?bin))\/|\b(COS_[A-Z]+|OEM)\b/

/** A step, a file, or all of `runcmd`. */
const scripts = /^(runcmd|bootcmd|write_files\.\d+|stages\.(?:(?!\.\d+\.).)+\.\d+|install\.grub_options)$/

/** All texts of a step or a file, to be searched. */
export function scriptText(value: Located): string {
  return JSON.stringify(toPlain(value) ?? '').replaceAll(/\\[nt]/g, ' ')
}

export function formatsDisk(script: string): boolean {
  return formats.test(script)
}

/** Reports scripts that are valid, but count on Kairos. */
export function checkScripts(root: LocatedMap, report: Report): void {
  for (const { key, at, value } of valuesIn(root).filter((each) => scripts.test(each.key))) {
    const text = scriptText(value)
    const [state, missing] = [kairosState, ofKairos].map((pattern) => pattern.exec(text)?.[0])
    const instead = '`install.data_disks` formats and mounts a disk safely (docs/guides/disks.md).'
    if (formatsDisk(text) && state !== undefined)
      report.error(
        at,
        key,
        `formats a disk and relies on ${state}, which muster does not keep: it could erase the disk at every boot`,
        `Remove it. ${instead}`,
      )
    else if (formatsDisk(text))
      report.warning(at, key, 'may format a disk, also on a machine that only boots the ISO', instead)
    else if (missing !== undefined) report.warning(at, key, `uses ${missing}, which only Kairos has`)
  }
}
