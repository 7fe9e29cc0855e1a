// Runs in the reader's browser, after mdBook's own scripts: it improves the search, and makes wide tables fit.

const { prototype } = window.elasticlunr.Index
const { search } = prototype

/** mdBook indexes each section separately. The first of a page has the page's title. */
function isTopOfPage({ ref }) {
  const pageOf = (index) => window.search.doc_urls[index]?.split('#')[0]
  return pageOf(Number(ref)) !== pageOf(Number(ref) - 1)
}

prototype.search = function (typed, options) {
  // Phones type curly apostrophes.
  const query = typed.replaceAll(/[‘’]/g, "'")
  // The index matches only the beginning of a word, and every error's code begins with ERR_.
  const errors = /^[A-Z_]+$|^\w+_\w+$/.test(query) ? search.call(this, `ERR_${query}`, options) : []
  // A page that is named after the subject comes before sections, and such pages stand as they do in the contents.
  const pages = search
    .call(this, query, { ...options, fields: { title: { boost: 1 } } })
    .filter(isTopOfPage)
    .toSorted((a, b) => a.ref - b.ref)
  const results = [...pages, ...errors, ...search.call(this, query, options)]
  return [...new Map(results.map((result) => [result.ref, result])).values()]
}

// A long key or path would push the last column out of the page, so let it break after its punctuation.
for (const code of document.querySelectorAll('td code')) {
  const parts = code.textContent.split(/(?<=[^\s./]{3}[./,|])(?=\S)/)
  code.replaceChildren(...parts.flatMap((part) => [document.createElement('wbr'), part]).slice(1))
}

// On a phone, manual.css shows each row as a list, in which a cell needs the name of its column.
for (const cell of document.querySelectorAll('td')) {
  cell.dataset.column = cell.closest('table').rows[0].cells[cell.cellIndex].textContent
}
