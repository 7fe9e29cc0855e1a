import { pageTexts } from './page-texts.ts'

export interface PageFile {
  readonly type: string
  readonly text: string
}

/** The files of the page, by their path in a URL. */
export async function pageFiles(): Promise<ReadonlyMap<string, PageFile>> {
  const { html, script, style, icon } = await pageTexts()
  return new Map([
    ['/', { type: 'text/html; charset=utf-8', text: html }],
    ['/page.js', { type: 'text/javascript; charset=utf-8', text: script }],
    ['/page.css', { type: 'text/css; charset=utf-8', text: style }],
    ['/icon.svg', { type: 'image/svg+xml', text: icon }],
  ])
}
