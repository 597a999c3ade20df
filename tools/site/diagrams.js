// Draws the diagrams in the colours of the current palette. The theme's own support for Mermaid leaves arrows black.
{
  const MIN_SCALE = 0.8; // a wider diagram scrolls
  const diagrams = [...document.querySelectorAll('.diagram')].map((box) => ({ box, source: box.textContent }));
  let count = 0;

  async function draw() {
    const theme = document.body.dataset.mdColorScheme === 'slate' ? 'dark' : 'neutral';
    mermaid.initialize({ startOnLoad: false, theme });
    for (const { box, source } of diagrams) {
      box.innerHTML = (await mermaid.render(`diagram-${count++}`, source)).svg;
      const picture = box.querySelector('svg');
      picture.style.minWidth = `${picture.viewBox.baseVal.width * MIN_SCALE}px`;
      box.tabIndex = 0; // so that the keyboard can scroll it
    }
  }

  let drawn = draw();
  new MutationObserver(() => (drawn = drawn.then(draw))).observe(document.body, { attributeFilter: ['data-md-color-scheme'] });
}
