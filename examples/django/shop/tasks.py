from django.contrib.auth.models import User

try:
    from django.tasks import task
except ImportError:  # before Django 6
    from django_tasks import task


@task
def send_welcome(user_id):
    user = User.objects.get(id=user_id)
    user.email_user("Welcome", f"Hello, {user.username}!")
