from django.contrib.auth.models import User
from django.tasks import task


@task
def send_welcome(user_id):
    user = User.objects.get(id=user_id)
    user.email_user("Welcome", f"Hello, {user.username}!")
