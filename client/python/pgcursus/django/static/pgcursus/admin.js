// The box in the heading of a list of jobs selects all of them, and shows whether all are selected.
{
  const all = document.getElementById('select-all');
  all?.form.addEventListener('change', ({ target }) => {
    const boxes = [...all.form.querySelectorAll('input[name="id"]')];
    if (target === all) boxes.forEach((box) => (box.checked = all.checked));
    all.checked = boxes.every((box) => box.checked);
  });
  // Enter on a box would press the first button, which retries the selection without a confirmation.
  all?.form.addEventListener('keydown', (event) => {
    if (event.key === 'Enter' && event.target.type === 'checkbox') event.preventDefault();
  });
}
