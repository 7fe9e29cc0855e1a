import { gunzipSync, gzipSync } from 'node:zlib'
import { tarBytes, tarEnd } from '../system/tar.ts'
import { type Fields, isCrd, jsonOf, type Rendered } from './objects.ts'

/** The comments keep Helm from trimming the indentation before a document, or the line ends after it. */
const template = `{{ range $path, $_ := .Files.Glob "objects/*" }}
---
#
{{ $.Files.Get $path }}#
{{ end }}
`

type File = readonly [path: string, text: string]

/** The chart of a part that has manifests. Its CRDs come first, as those in a chart's `crds/` do. */
export function chartOf(name: string, appVersion: string, objects: readonly Rendered[]): Buffer {
  const version = /^(0|[1-9]\d*)(\.(0|[1-9]\d*)){2}$/.test(appVersion) ? appVersion : '0.0.0'
  return archiveOf({ name, version, appVersion }, template, [
    ...objectFiles(objects.filter((each) => !isCrd(each))),
    ...filesOf('crds', objects.filter(isCrd)),
  ])
}

/** Whether `chartOf` has made this archive, so that it reads no values. */
export function hasOnlyManifests(archive: Uint8Array): boolean {
  return gunzipSync(archive).includes(template)
}

/** A chart that installs these objects. They are in a subchart, of which Helm's record of 1 MiB keeps no copy. */
export function literalChart(metadata: Fields, objects: readonly Rendered[], more: readonly File[]): Buffer {
  const name = 'muster-objects'
  const inner: readonly File[] = [
    ['Chart.yaml', jsonOf({ apiVersion: 'v2', name, version: '1.0.0' })],
    ['templates/objects.yaml', template],
    ...objectFiles(objects),
  ]
  return archiveOf(metadata, '', [
    ...inner.map(([path, text]): File => [`charts/${name}/${path}`, text]),
    ...more,
  ])
}

/** They are files and not templates, so a `{{` in them survives. Helm removes `<no value>` from all that it renders. */
function objectFiles(objects: readonly Rendered[]): readonly File[] {
  const safe = objects.map(({ text, fields }) => ({
    text: text.includes('<no value>') ? jsonOf(fields).replaceAll('<no value>', '\\u003cno value>') : text,
  }))
  return filesOf('objects', safe)
}

export function archiveOf(metadata: Fields, onlyTemplate: string, files: readonly File[]): Buffer {
  const all: readonly File[] = [
    ['Chart.yaml', jsonOf({ ...metadata, apiVersion: 'v2' })],
    ['templates/objects.yaml', onlyTemplate],
    ...files,
  ]
  const entries = all.map(([path, text]) =>
    tarBytes(
      { path: `${String(metadata['name'])}/${path}`, kind: 'file', mode: 0o644, content: Buffer.from(text) },
      0,
    ),
  )
  return gzipSync(Buffer.concat([...entries, tarEnd]))
}

export function filesOf(directory: string, documents: readonly Pick<Rendered, 'text'>[]): readonly File[] {
  return documents.map(({ text }, at) => [`${directory}/${String(at).padStart(5, '0')}.yaml`, text])
}

/** What a search of a chart's archive tells. Each may be true by mistake, but not false. */
export function traitsOf(archive: Uint8Array): { readonly hasCrds: boolean; readonly hasWebSchema: boolean } {
  const content = gunzipSync(archive).toString('latin1')
  return {
    hasCrds: /\/crds[/\0]|\.tgz\0/.test(content),
    hasWebSchema:
      content.includes('values.schema.json') &&
      /"\$(ref|id)"\s*:\s*"https?:/.test(content) &&
      /"\$ref"\s*:\s*"[^#]/.test(content),
  }
}
