// Draws the `mermaid` blocks of a page. Mermaid is large, so only pages with a diagram load it.
/* global document, mermaid, path_to_root */
(() => {
  const blocks = [...document.querySelectorAll("code.language-mermaid")];
  if (blocks.length === 0) return;
  const script = document.createElement("script");
  script.src = `${path_to_root}mermaid.js`;
  script.addEventListener("load", () => {
    const nodes = blocks.map((block) => {
      const diagram = document.createElement("div");
      diagram.className = "diagram";
      diagram.textContent = block.textContent;
      block.parentElement.replaceWith(diagram);
      return diagram;
    });
    mermaid.initialize({ startOnLoad: false, theme: "neutral" });
    mermaid.run({ nodes });
  });
  document.head.append(script);
})();
