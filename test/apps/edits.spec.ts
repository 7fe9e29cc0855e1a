// Proves what muster changes in rendered objects, and which images it notices.
import { expect, it } from 'vitest'
import { changedFields } from '../../src/apps/diff.ts'
import { edited } from '../../src/apps/edits.ts'
import { documentsIn, objectOf, parseObjects } from '../../src/apps/objects.ts'
import { containersOf, likelyImages } from '../../src/apps/pod-needs.ts'

const rules = {
  namespace: 'shop',
  isTested: false,
  images: [{ name: 'docker.io/library/db:1', digest: 'sha256:1' }],
}
const pinned = 'docker.io/library/db:1@sha256:1'
const rendered = (text: string): unknown[] => edited(parseObjects(text), rules).map(({ fields }) => fields)

it("keeps the author's text of an object that it does not change", () => {
  const object = objectOf({ kind: 'ConfigMap' }, 'kind: ConfigMap # mine\n')
  expect(edited([object], rules)[0]).toBe(object)
})

it('splits documents only at a line of three dashes', () => {
  expect(documentsIn('---\r\na: |\r\n  ---\r\n\r\n--- # next\nb: "\u2028---"\n---')).toEqual([
    'a: |\n  ---\n\n',
    'b: "\u2028---"\n',
  ])
})

it('pins images, and keeps claims with their passwords, also in a list', () => {
  const keep = { metadata: { annotations: { 'helm.sh/resource-policy': 'keep' } } }
  const text = `kind: List
items:
  - { kind: PersistentVolumeClaim, metadata: { name: a, annotations: null } }
  - { kind: Secret, metadata: { name: a } }
---
kind: StatefulSet
image: &image db:1
spec:
  volumeClaimTemplates: [{}]
  persistentVolumeClaimRetentionPolicy: { whenDeleted: Delete }
  initContainers: [{ image: *image, imagePullPolicy: Always }]`
  expect(rendered(text)).toMatchObject([
    keep,
    keep,
    {
      image: 'db:1',
      spec: {
        persistentVolumeClaimRetentionPolicy: { whenDeleted: 'Retain' },
        initContainers: [{ image: pinned, imagePullPolicy: 'IfNotPresent' }],
      },
    },
  ])
})

it('pins an anchored container that the object repeats', () => {
  expect(rendered('containers: [&a { image: "db:1" }, *a]')).toMatchObject([
    { containers: [{ image: pinned }, { image: pinned }] },
  ])
})

it.each(['args: [--image, "db:1"]', 'command: ["--image=db:1"]', 'env: [{ name: OWN, value: "db:1" }]'])(
  'leaves the name of an image that a container is told in %s',
  (told) => {
    expect(rendered(`containers: [{ image: "db:1", ${told} }]`)).toMatchObject([
      { containers: [{ image: 'db:1', imagePullPolicy: 'IfNotPresent' }] },
    ])
  },
)

it.each([
  ['apiVersion: kyverno.io/v1, containers: [{ image: "!*:latest" }]'],
  ['apiVersion: v1, containers: [{ image: auto }]'],
  ['apiVersion: v1, nodeSelector: { kubernetes.io/os: windows }, containers: [{ image: "w:1" }]'],
])('takes no image from %s', (fields) => {
  expect(parseObjects(`{ ${fields} }`).flatMap(containersOf)).toEqual([])
})

it('names the object whose image is invalid', () => {
  expect(() =>
    rendered('{ apiVersion: v1, kind: Pod, metadata: { name: a }, containers: [{ image: "db:" }] }'),
  ).toThrow(/Pod a has the image "db:"/)
})

it.each([
  ['args: ["--reloader=example.com/reloader:1"]', 'example.com/reloader:1'],
  ['args: [--engine-image, "acme/engine:v2"]', 'docker.io/acme/engine:v2'],
  ['env: [{ name: RELATED_IMAGE_DB, value: "acme/db:2" }]', 'docker.io/acme/db:2'],
  ['imageName: "pg:17"', 'docker.io/library/pg:17'],
  ['sidecar: { registry: quay.io, repository: a/b, tag: v1 }', 'quay.io/a/b:v1'],
  ['data: { pod.yaml: "containers:\\n- image: busybox:1.37\\n" }', 'docker.io/library/busybox:1.37'],
  ['args: ["--url=http://example.com/a:1", "--server=db:5432"]', undefined],
])('in %s it notices %s', (fields, image) => {
  expect([...new Set(parseObjects(`{ ${fields} }`).flatMap(likelyImages))]).toEqual(image ? [image] : [])
})

it('a diff shows no value of a Secret', () => {
  const lines = ['Secret', 'ConfigMap'].flatMap((kind) =>
    changedFields(objectOf({ kind, a: 1 }), objectOf({ kind, a: 2 })),
  )
  expect(lines).toEqual(['a: changed', 'a: 1 -> 2'])
})

it('changes a pod template when a Secret of the site that it uses changes, and only then', () => {
  const workload = (kind: string, apiVersion: string): string =>
    `{apiVersion: ${apiVersion}, kind: ${kind}, spec: {template: {spec: {containers: [{image: 'db:1', envFrom: [{secretRef: {name: used, optional: true}}]}]}}}}`
  const textWith = (object: string, used: string, other: string): string =>
    edited(parseObjects(object), { ...rules, secretDigests: { used, other } })[0]!.text
  const [deployment, job] = [workload('Deployment', 'apps/v1'), workload('Job', 'batch/v1')]
  expect(textWith(deployment, 'b', 'a')).not.toBe(textWith(deployment, 'a', 'a'))
  expect(textWith(deployment, 'a', 'b')).toBe(textWith(deployment, 'a', 'a'))
  // Kubernetes refuses any change to the template of a Job.
  expect(textWith(job, 'b', 'a')).toBe(textWith(job, 'a', 'a'))
})
