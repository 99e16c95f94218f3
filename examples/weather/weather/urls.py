from django.contrib.auth.views import LoginView
from django.urls import path

from weather import views

urlpatterns = [
    path("", views.sensors),
    path("accounts/login/", LoginView.as_view(template_name="login.html")),
]
