from datetime import timedelta

from django.contrib.auth.models import User
from django.db import transaction
from django.http import HttpResponse
from django.urls import path
from django.utils import timezone

from .tasks import send_welcome


@transaction.atomic
def sign_up(request):
    user = User.objects.create_user(request.POST["name"], request.POST["email"])
    send_welcome.using(run_after=timezone.now() + timedelta(minutes=10)).enqueue(user.id)
    return HttpResponse(status=201)


urlpatterns = [path("sign-up", sign_up)]
