from unittest import mock

import pytest


def test_the_welcome_mail_is_sent_after_ten_minutes(client, run_jobs, mailoutbox):
    client.post("/sign-up", {"name": "ann", "email": "ann@example.com"})
    assert run_jobs() == []
    run_jobs(after=600)
    assert [mail.to for mail in mailoutbox] == [["ann@example.com"]]


def test_a_failed_mail_is_retried(client, run_jobs, mailoutbox):
    client.post("/sign-up", {"name": "ann", "email": "ann@example.com"})
    with mock.patch("django.core.mail.EmailMessage.send", side_effect=OSError), pytest.raises(OSError):
        run_jobs(after=600)
    assert [job.attempt for job in run_jobs()] == [2]
    assert len(mailoutbox) == 1
