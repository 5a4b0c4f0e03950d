// Draws a page's Mermaid diagrams. The library is large, so only the pages that have one load it.
/* global document, window, URL */
const diagrams = [...document.querySelectorAll("code.language-mermaid")];
if (diagrams.length > 0) {
  const library = document.createElement("script");
  library.src = new URL("mermaid.min.js", document.currentScript.src);
  library.onload = () => {
    const nodes = diagrams.map((code) => {
      const figure = document.createElement("div");
      figure.textContent = code.textContent;
      figure.style.background = "white"; // readable in every theme
      code.parentElement.replaceWith(figure);
      return figure;
    });
    window.mermaid.run({ nodes });
  };
  document.head.append(library);
}
