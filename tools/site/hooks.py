"""MkDocs hooks that build the site from Markdown that is written to be read in the repository.

The navigation comes from docs/README.md, and the top of the home page from README.md. A file or folder outside docs/ that
a page links to becomes a page below repository/, so the site needs no URL of the repository.
"""

import os
import pathlib
import re
import subprocess
from html import escape, unescape

from mkdocs.exceptions import PluginError
from mkdocs.structure.files import File, InclusionLevel
from mkdocs.utils import get_relative_url

ROOT = pathlib.Path(__file__).resolve().parents[2]
DOCS = ROOT / "docs"
TOOLS = ROOT / "tools/site"
DIAGRAM_SCRIPTS = {
    "assets/mermaid.min.js": ROOT / "build/site-tools/mermaid.min.js",
    "assets/diagrams.js": TOOLS / "diagrams.js",
}
# Code is matched too, so that text in it is not taken for a link.
CODE_OR_LINK = re.compile(r"(?ms)^ *```.*?^ *```|`[^`\n]*`|\]\((?P<path>[\w.][\w./-]*)(?=[#)])")
# The README's sections that the home page shows after its introduction.
HOME_SECTIONS = ["Records and jobs in your transactions"]
# Factors for the search rank, by the start of a page's path. Most searches are for a task, which a guide describes.
SEARCH_WEIGHTS = {
    "operations/installing.md": 1.2,
    "operations/threat-model.md": 0.5,
    "testing.md": 0.5,
    "README.md": 0.1,
    "glossary.md": 0.3,
    "reference/": 0.3,
    "internals/": 0.1,
    "repository/": 0.05,
}
# Replacements in the theme's search script, which has no settings for these.
SEARCH_REPAIRS = {
    # Lunr merges the nodes of its word index that have the same key. A key joins letters and node numbers without a separator, so
    # different nodes can collide, and some searches then find nothing (https://github.com/olivernn/lunr.js/issues/503).
    "e=e+s+o.id}": 'e=e+s+o.id+","}',
    # The theme searches each word as a prefix, which turns off stemming, and takes punctuation for operators.
    "e=ce(e),!e)": "e=toLunrQuery(e),!e)",
    # Without normalizing by length, a long section that mentions a word outranks a short one about it.
    "this.b(0)": "this.b(0.3)",
    # The top of a page outranked the section that has the answer.
    "g=+!c.parent+": "g=0.3*!c.parent+",
}


def site_path(path):
    """The name under which MkDocs knows a file or folder of the repository."""
    if path.is_relative_to(DOCS):
        return str(path.relative_to(DOCS))
    name = f"repository/{path.relative_to(ROOT)}"
    return f"{name}/files.md" if path.is_dir() else name.removesuffix(".md") + ".md"


def home_page():
    """The README's introduction and examples, followed by the index in docs/README.md."""
    introduction, *sections = re.split(r"(?m)^(?=## )", (ROOT / "README.md").read_text())
    by_heading = {section.splitlines()[0].removeprefix("## "): section for section in sections}
    top = introduction + "".join(by_heading[heading] for heading in HOME_SECTIONS)
    top = CODE_OR_LINK.sub(lambda match: f"](../{match['path']}" if match["path"] else match[0], top)
    index = (DOCS / "README.md").read_text()
    return top + index[index.index("\n## ") :]


def as_markdown(path):
    """A page as it is, a list of the files in a folder, or any other file as a code block."""
    if path == DOCS / "README.md":
        return home_page()
    if path.suffix == ".md":
        return path.read_text()
    heading = f"---\nsearch:\n  exclude: true\n---\n# {path.relative_to(ROOT)}\n\n"
    if path.is_dir():
        names = subprocess.run(["git", "ls-files"], cwd=path, check=True, capture_output=True, text=True).stdout
        return heading + "".join(f"* [`{name}`](./{name})\n" for name in names.splitlines())
    return f"{heading}```{path.suffix[1:]}\n{path.read_text()}\n```\n"


def on_config(config):
    config.nav = [{"Home": "README.md"}]
    levels = [config.nav]
    entry = r"(?m)^#(#+) (.*)|^[*|] \[(.*?)\]\((.*?)\)"
    for depth, heading, title, link in re.findall(entry, (DOCS / "README.md").read_text()):
        if heading:
            levels[len(depth) :] = [[]]
            levels[-2].append({heading: levels[-1]})
        else:
            levels[-1].append({title: site_path((DOCS / link).resolve())})


def on_files(files, config):
    """Adds the targets of links that leave docs/, and points the links at them. MkDocs reports missing targets."""
    pages = [DOCS / file.src_uri for file in files.documentation_pages()]

    def follow(page, match):
        if not match["path"]:
            return match[0]
        target = ((page if page.is_dir() else page.parent) / match["path"]).resolve()
        if not target.exists():
            return match[0]
        if not target.is_relative_to(DOCS) and target not in pages:
            pages.append(target)
        return "](" + os.path.relpath(DOCS / site_path(target), (DOCS / site_path(page)).parent)

    for page in pages:  # follow() appends to the list
        text = CODE_OR_LINK.sub(lambda match: follow(page, match), as_markdown(page))
        if page.is_relative_to(DOCS):
            files.get_file_from_path(site_path(page)).content_string = text
        else:
            files.append(File.generated(config, site_path(page), content=text, inclusion=InclusionLevel.NOT_IN_NAV))
    for name, path in (DIAGRAM_SCRIPTS | {"assets/site.css": TOOLS / "site.css"}).items():
        files.append(File.generated(config, name, abs_src_path=str(path)))


def on_page_markdown(markdown, page, **_):
    for start, weight in SEARCH_WEIGHTS.items():
        if page.file.src_uri.startswith(start):
            page.meta.setdefault("search", {})["boost"] = weight
    return with_indented_lists(markdown)


def with_indented_lists(markdown):
    """Converts CommonMark's lists, whose content is aligned with the item's text, to those of Python-Markdown.

    It needs four spaces per level, and a blank line after an item that has several blocks.
    """
    lines, margins, is_fenced, has_blocks = [], [0], False, False
    for line in markdown.splitlines():
        indent = len(line) - len(line.lstrip(" "))
        while line and indent < margins[-1]:
            margins.pop()
        text = line[margins[-1] :]
        is_fenced ^= text.startswith("```")
        marker = not is_fenced and re.match(r"(?:[*-]|\d+\.) ", text)
        if marker and has_blocks:
            lines.append("")
        lines.append("    " * (len(margins) - 1) + text)
        if marker:
            margins.append(indent + marker.end())
        has_blocks = len(margins) > 1 and not marker and (has_blocks or not line)
    return "\n".join(lines)


def on_page_content(html, page, **_):
    # Python-Markdown keeps the backslash of an escaped pipe in a table's code spans.
    html = re.sub(r"<td>.*</td>", lambda cell: cell[0].replace("\\|", "|"), html)
    html = re.sub(r"(?s)<code>((?:(?!</code>).)*)</code></pre>", with_text_to_copy, html)
    if 'class="diagram"' in html:
        html += "".join(f'<script src="{get_relative_url(name, page.url)}"></script>' for name in DIAGRAM_SCRIPTS)
    return html


def with_text_to_copy(block: re.Match[str]) -> str:
    """The theme's copy button prefers the attribute data-copy to a block's text."""
    commands = commands_of(unescape(re.sub(r"<[^>]*>", "", block[1])))
    return f'<code data-copy="{escape(commands)}">{block[1]}</code></pre>' if commands else block[0]


def commands_of(session: str) -> str:
    """The input of a session in psql or a shell, without its prompts and output. Empty for any other text."""
    commands: list[str] = []
    prompt = None  # of an incomplete command
    for line in session.splitlines():
        if start := re.match(r"=> |\$ ", line):
            prompt = start[0]
            commands.append(line.removeprefix(prompt))
        elif prompt:
            commands[-1] += "\n" + line.removeprefix(" " * len(prompt))
        elif not commands:
            return ""
        if prompt == "$ " and not commands[-1].endswith("\\") or prompt == "=> " and is_whole_statement(commands[-1]):
            prompt = None
    return "\n".join(commands)


def is_whole_statement(text: str) -> bool:
    return (
        bool(re.search(r"(;|(^| )\\[a-z]+( \S+)*)( +--.*)?$", text.rpartition("\n")[2])) and text.count("$$") % 2 == 0
    )


def on_post_build(config):
    [worker] = pathlib.Path(config.site_dir).glob("assets/javascripts/workers/search.*.min.js")
    code = worker.read_text()
    for old, new in SEARCH_REPAIRS.items():
        if code.count(old) != 1:
            raise PluginError(f"{worker.name} does not contain {old} once: update SEARCH_REPAIRS")
        code = code.replace(old, new)
    worker.write_text((TOOLS / "query.js").read_text() + code)
