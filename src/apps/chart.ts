import { gzipSync } from 'node:zlib'
import { tarBytes, tarEnd } from '../system/tar.ts'
import { isCrd, type Rendered, yamlOf } from './objects.ts'

const template = '{{ range $path, $_ := .Files.Glob "objects/*" }}\n{{ $.Files.Get $path }}\n{{ end }}\n'

/** A chart archive that installs these objects. They are files and not templates, so a `{{` in them survives. */
export function chartOf(name: string, appVersion: string, objects: readonly Rendered[]): Buffer {
  const version = /^(0|[1-9]\d*)(\.(0|[1-9]\d*)){2}$/.test(appVersion) ? appVersion : '0.0.0'
  const files: readonly (readonly [string, string])[] = [
    ['Chart.yaml', JSON.stringify({ apiVersion: 'v2', name, version, appVersion })],
    ['templates/objects.yaml', template],
    ...objects.map(
      (each, at) =>
        [`${isCrd(each) ? 'crds' : 'objects'}/${String(at).padStart(4, '0')}.yaml`, yamlOf([each])] as const,
    ),
  ]
  const entries = files.map(([path, text]) =>
    tarBytes({ path: `${name}/${path}`, kind: 'file', mode: 0o644, content: Buffer.from(text) }, 0),
  )
  return gzipSync(Buffer.concat([...entries, tarEnd]))
}
