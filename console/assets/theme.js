// Applies the saved theme before the first paint. Without one, the system preference applies.
try {
  const theme = localStorage.getItem('theme');
  if (theme) document.documentElement.dataset.theme = theme;
} catch {
  /* storage is disabled */
}
