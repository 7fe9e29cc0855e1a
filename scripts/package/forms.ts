// The forms in which muster is published for each architecture, and the names of all files.
import { type Architecture, architectures } from '../../src/system/architectures.ts'
import { version } from '../../src/version.ts'

export const baseForms = ['base', 'drivers'] as const
export const forms = ['debian', 'executable', 'base', 'drivers'] as const
export type Form = (typeof forms)[number]

export const tarballFile: string = `muster-${version}.tgz`
export const manualName: string = `muster-${version}-manual`
export const examplesFile: string = `muster-${version}-examples.tar.gz`
export const publicKeyFile = 'muster-base.pub'

export function fileOf(form: Form, architecture: Architecture, itsVersion: string = version): string {
  const { name, node } = architectures[architecture]
  return {
    debian: `muster_${itsVersion}_${name}.deb`,
    executable: `muster-${itsVersion}-linux-${node}`,
    base: `muster-${itsVersion}-${name}.base`,
    drivers: `muster-${itsVersion}-${name}-drivers.base`,
  }[form]
}

export function extensionsIn(form: Form, architecture: Architecture): readonly string[] {
  if (form !== 'drivers') return []
  return [...(architecture === 'x86_64' ? ['gpu-intel'] : []), 'gpu-amd', 'iscsi', 'nfs']
}
